//! Test vectors of the matcher.

use throng_protocol::limits::BODY_BYTES_MAX;

use super::*;

const MASKED: &str =
    "hell,bad,Buy now,now or never,null,88,a$$,傻瓜,дурак,straße,café,ハカ,바보,🖕,ΚΑΚΟΣ,kaçık";

fn list(action: WordAction, words: &str, exceptions: &str, wildcards: bool) -> WordList {
    let entries = |entries: &str| entries.split_terminator(',').map(str::to_owned).collect();
    WordList {
        action,
        words: entries(words),
        exceptions: entries(exceptions),
        wildcards,
    }
}

/// A masking list, and a rejecting one.
fn matcher() -> Matcher {
    Matcher::new(&[
        list(WordAction::Mask, MASKED, "", false),
        list(WordAction::Reject, "scam,bad egg", "", false),
    ])
}

fn masking() -> ListSet {
    ListSet::default().with(0)
}

#[track_caller]
fn assert_masks(vectors: &[(&str, &str)]) {
    assert_results(&matcher(), vectors);
}

/// Compares the texts after the first list. An empty result stands for a clean text.
#[track_caller]
fn assert_results(matcher: &Matcher, vectors: &[(&str, &str)]) {
    for (text, expected) in vectors {
        let result = match matcher.filter(masking(), text.as_bytes()) {
            FilterResult::Masked(masked) => masked,
            FilterResult::Clean => Vec::new(),
            FilterResult::Rejected => panic!("{text:?} is rejected"),
        };
        assert_eq!(str::from_utf8(&result), Ok(*expected), "{text:?}");
    }
}

#[test]
fn a_word_matches_in_any_case_width_and_composition() {
    assert_masks(&[
        ("Oh HELL, no", "Oh ****, no"),
        ("ну ты ДУРАК!", "ну ты *****!"),
        ("дура\u{301}к", "*****"),
        ("ｂＡｄ ﬁsh 𝐛𝐚𝐝", "*** ﬁsh ***"),
        ("STRASSE Straße", "******* ******"),
        ("κακος", "*****"),
        ("KAÇIK", "*****"),
        ("cafe\u{301} CAFÉ", "**** ****"),
        ("ﾊｶ", "**"),
        ("\u{1107}\u{1161}\u{1107}\u{1169}", "****"),
        ("buy \n\u{3000}NOW", "*********"),
    ]);
}

#[test]
fn only_scripts_without_spaces_match_within_words() {
    assert_masks(&[
        ("你是傻瓜吗", "你是**吗"),
        ("这个bad东西", "这个***东西"),
        ("x傻瓜y", "x**y"),
        ("傻 瓜", "***"),
        ("바보야", "**야"),
        ("_bad_ a$$es x🖕y", "_***_ ***es x*y"),
    ]);
    let matcher = matcher();
    for clean in [
        "",
        "hello",
        "shell",
        "hell\u{ad}o",
        "дураки",
        "1988",
        "cafe",
        "badé",
        "ﾊｶﾞ",
        "바본",
        "ba\u{fffd}d",
    ] {
        assert_eq!(
            matcher.filter(masking(), clean.as_bytes()),
            FilterResult::Clean,
            "{clean:?}"
        );
    }
}

#[test]
fn invisible_characters_hide_no_word() {
    for invisible in
        "\u{200b}\u{200d}\u{ad}\u{fe0f}\u{202e}\u{2066}\u{3164}\u{e0041}\u{feff}\u{1}\u{336}".chars()
    {
        let text = format!("so b{invisible}ad, 傻{invisible}瓜");
        assert_masks(&[(text.as_str(), "so ***, **")]);
    }
    assert_masks(&[("so\u{3164}bad", "so\u{3164}***")]);
    assert!(!is_matchable(" \u{200b}") && !is_matchable("a\u{fffd}") && is_matchable("?"));
}

#[test]
fn overlapping_matches_count_for_the_selected_lists() {
    assert_masks(&[
        ("buy now or never!", "****************!"),
        ("a bad egg scam", "a *** egg scam"),
    ]);
    let matcher = matcher();
    let both = masking().with(1);
    assert_eq!(matcher.filter(both, b"a bad egg"), FilterResult::Rejected);
    assert_eq!(
        matcher.filter(both, b"bad eggs"),
        FilterResult::Masked(b"*** eggs".to_vec())
    );
    assert_eq!(matcher.filter(ListSet::default(), b"a scam"), FilterResult::Clean);
}

#[test]
fn a_wildcard_stands_for_the_rest_of_a_word_and_only_in_a_list_that_opts_in() {
    let words = "darn*,*ware,*heck*,a$$*,buy now＊,f*ck,go *,*,дур*,*傻瓜*,on*,*on";
    assert_results(
        &Matcher::new(&[list(WordAction::Mask, words, "", true)]),
        &[
            ("Darn, the darned undarn", "****, the ****** undarn"),
            ("malware ware wares", "******* **** wares"),
            ("heck unchecked checkheck!", "**** ********* *********!"),
            ("darnheckware darnwares", "************ *********"),
            ("a$$es buy nowhere", "***** ***********"),
            ("ДУРАКИ", "******"),
            ("这个checks东西是傻瓜吗", "这个******东西是**吗"),
            (r#"["che\u0063ked", "in"]"#, r#"["*******", "in"]"#),
            ("only upon bone", "**** **** bone"),
            ("f*ck fick go on", "**** fick go **"),
            ("good", ""),
        ],
    );
    assert_results(
        &Matcher::new(&[list(WordAction::Mask, words, "", false)]),
        &[("darn the darned heckler", ""), ("a *heck*", "a ******")],
    );
}

#[test]
fn an_exception_allows_only_the_occurrence_that_it_contains() {
    let words = "ばか,体位,darn*,*heck*,hell,sik*,*x*";
    let exceptions = "ばかり,具体位置,身体,位于,darning,check*,hell's kitchen,sıkıntı,next";
    assert_results(
        &Matcher::new(&[list(WordAction::Mask, words, exceptions, true)]),
        &[
            ("来たばかり", ""),
            ("ばかばかりばか", "**ばかり**"),
            ("具体位置和体位", "具体位置和**"),
            ("身体位于", "身**于"),
            ("DAR\u{200b}NING darnings darn", "DAR\u{200b}NING ******** ****"),
            ("checked checkheck recheck", "checked ********* *******"),
            ("Hell's  Kitchen is hell", "Hell's  Kitchen is ****"),
            (r#"["d\u0061rning", "darn"]"#, r#"["d\u0061rning", "****"]"#),
            ("SIKINTI sikinti", "SIKINTI *******"),
            ("next box", "next ***"),
            ("ne\u{2800}xt", "ne\u{2800}**"),
        ],
    );
}

#[test]
fn an_exception_holds_only_for_its_own_list() {
    let matcher = Matcher::new(&[
        list(WordAction::Mask, "ばか", "", false),
        list(WordAction::Reject, "ばか", "ばかり", false),
    ]);
    let rejecting = ListSet::default().with(1);
    let filter = |lists, text: &str| matcher.filter(lists, text.as_bytes());
    assert_eq!(filter(rejecting, "ばかり"), FilterResult::Clean);
    assert_eq!(filter(rejecting, "ばかりばか"), FilterResult::Rejected);
    assert_eq!(
        filter(rejecting.with(0), "ばかり"),
        FilterResult::Masked("**り".into())
    );
}

/// Scanning the word again for each of its matches would take billions of steps.
#[test]
fn the_longest_text_can_be_one_word_full_of_matches_and_exceptions() {
    let matcher = Matcher::new(&[list(WordAction::Mask, "*a*", "*ab*", true)]);
    let text = "abac".repeat(BODY_BYTES_MAX / 4);
    assert_results(&matcher, &[(&text, &"*".repeat(text.len()))]);
}

#[test]
fn json_stays_valid_and_its_escapes_hide_no_word() {
    assert_masks(&[
        (
            r#"{"t": "null 88", "n": [null, 88]}"#,
            r#"{"t": "**** **", "n": [null, 88]}"#,
        ),
        (
            r#"["\u0062ad\nhell\"", "\u50bb\u74dc"]"#,
            r#"["***\n****\"", "**"]"#,
        ),
        (r#""\ud83d\udd95 \ud83d buy\nnow""#, r#""* \ud83d *******""#),
        (r#"["buy", "now", "\\bad"]"#, r#"["buy", "now", "\\***"]"#),
        (r#"{"t": "b\u0061d", "n": NaN}"#, r#"{"t": "***", "n": NaN}"#),
        (r"[88] C:\bad \u00", r"[**] C:\*** \u00"),
    ]);
}

#[test]
fn invalid_utf_8_hides_no_word_and_is_kept() {
    let masked = matcher().filter(masking(), b"\xffbad\xe4\xb8 hell\xf0");
    assert_eq!(masked, FilterResult::Masked(b"\xff***\xe4\xb8 ****\xf0".to_vec()));
}
