use super::*;

const VALUES: Values<'static> = Values {
    sender: "Bob",
    group: "Garden",
    channel: "roses",
    text: Some("hello"),
    mention: false,
    from_app: false,
    direct: false,
    more: 0,
    more_capped: false,
    more_channels: 0,
};

fn body(language: &str, values: Values<'_>) -> String {
    render(&templates_for(&BTreeMap::new(), language, &values), &values).1
}

#[test]
fn the_built_in_templates_are_english_or_chinese() {
    let more = |more, more_capped, more_channels| Values {
        more,
        more_capped,
        more_channels,
        ..VALUES
    };
    assert_eq!(
        body(
            "",
            Values {
                mention: true,
                ..VALUES
            }
        ),
        "Bob mentioned you: hello"
    );
    assert_eq!(
        body("de", more(36, false, 2)),
        "Bob: hello\n36 more in 2 channels"
    );
    assert_eq!(body("zha", more(99, true, 1)), "Bob: hello\n99+ more");
    assert_eq!(
        body("ZH-Hans-CN", Values { text: None, ..VALUES }),
        "Bob 发来一条消息"
    );
}

#[test]
fn the_script_or_else_the_region_selects_traditional_chinese() {
    let body = |language| body(language, Values { text: None, ..VALUES });
    for language in ["zh-Hant", "zh-TW", "zh-hk", "zh-MO", "zh-Hant-CN"] {
        assert_eq!(body(language), "Bob 傳送了一則訊息", "{language}");
    }
    for language in ["zh", "zh-SG", "zh-Hans-HK"] {
        assert_eq!(body(language), "Bob 发来一条消息", "{language}");
    }
    assert_eq!(body("en-HK"), "Bob sent a message");
}

#[test]
fn built_in_templates_name_a_hidden_mention_and_omit_the_app() {
    let hidden = Values {
        text: None,
        mention: true,
        ..VALUES
    };
    assert_eq!(body("en", hidden), "Bob mentioned you");
    assert_eq!(
        body(
            "en",
            Values {
                from_app: true,
                ..VALUES
            }
        ),
        "hello"
    );
    let own = Templates {
        no_preview: Some("News".to_owned()),
        ..Templates::default()
    };
    let templates = templates_for(&BTreeMap::from([("*".to_owned(), own)]), "en", &hidden);
    assert_eq!(render(&templates, &hidden).1, "News");
}

#[test]
fn each_template_falls_back_to_shorter_tags_and_then_to_the_wildcard() {
    let own = |title: Option<&str>, body: Option<&str>| Templates {
        title: title.map(str::to_owned),
        body: body.map(str::to_owned),
        ..Templates::default()
    };
    let configured = BTreeMap::from([
        ("*".to_owned(), own(Some("any"), None)),
        ("de".to_owned(), own(Some("de"), Some("{{{sender}}}"))),
        ("de-ch".to_owned(), own(Some("ch"), None)),
    ]);
    let text = |language| {
        let (title, body) = render(&templates_for(&configured, language, &VALUES), &VALUES);
        format!("{title}|{body}")
    };
    assert_eq!(text("de-CH-1996"), "ch|{Bob}");
    assert_eq!(text("de-AT"), "de|{Bob}");
    assert_eq!(text("den"), "any|Bob: hello");
}

#[test]
fn values_stay_text_and_titles_stay_one_line() {
    let templates = Templates {
        title: Some("{text}".to_owned()),
        ..built_in("en", &VALUES)
    };
    let values = Values {
        sender: "{text}",
        text: Some("{group}\n\u{0}a\u{202e}b"),
        ..VALUES
    };
    let (title, body) = render(&templates, &values);
    assert_eq!(title, "{group}  a b");
    assert_eq!(body, "{text}: {group}\n a b");
}

#[test]
fn long_texts_are_cut_between_characters_and_keep_the_count() {
    let templates = Templates {
        title: Some("{text}".to_owned()),
        body: Some("{text}{text}{text}".to_owned()),
        ..built_in("en", &VALUES)
    };
    for prefix in ["", "a", "ab", "abc"] {
        let text = prefix.to_owned() + &"🌹".repeat(250);
        let values = Values {
            text: Some(&text),
            more: 1,
            more_channels: 1,
            ..VALUES
        };
        let (title, body) = render(&templates, &values);
        assert!((LINE_BYTES_MAX - 3..=LINE_BYTES_MAX).contains(&title.len()) && title.ends_with("🌹…"));
        let first = body.strip_suffix("\n1 more").unwrap();
        assert!(first.len() <= BODY_BYTES_MAX && first.ends_with("🌹…"));
    }
}

#[test]
fn a_direct_chat_shows_its_sender_once_and_no_channel() {
    for (group, body) in [("Ann", "hello"), ("Support", "Ann: hello")] {
        let values = Values {
            direct: true,
            sender: "Ann",
            group,
            ..VALUES
        };
        let rendered = render(&built_in("en", &values), &values);
        assert_eq!(rendered, (group.to_owned(), body.to_owned()));
    }
}

#[test]
fn a_display_name_neither_hides_the_sender_nor_imitates_a_channel() {
    assert!(
        ["", " \u{3000}", "\u{200b}\u{3164}", "\u{2800}\u{202e}"]
            .into_iter()
            .all(is_blank)
    );
    assert!(!["安", "\u{200b}.", "🌹"].into_iter().any(is_blank));
    let titles = ["Eve", "town #hall", "town ＃hall", "@ann"].map(|name| direct_title(name, "eve"));
    assert_eq!(
        titles,
        ["Eve", "@eve (town #hall)", "@eve (town ＃hall)", "@eve (@ann)"]
    );
}
