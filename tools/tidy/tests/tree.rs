//! Runs every lint of this package on the checkout.
use std::process::Command;
use std::sync::LazyLock;

use throng_tidy::{
    Finding, Tree, clauses, dependencies, domain_types, frozen, golden, layers, length, licences, links,
    lock, manifest, manifests, map, metrics, parity, planted, portability, purity, source, spec, third_party,
    tiers, tree, unpublished, version, waits,
};

#[test]
fn dependencies_point_one_way() {
    none(dependencies::findings(&packages()));
}

#[test]
fn lower_layers_import_no_higher_ones() {
    none(layers::findings(files()));
}

#[test]
fn third_party_crates_stay_in_their_packages() {
    none(third_party::in_manifests(&packages()));
    none(third_party::in_sources(files()));
}

#[test]
fn manifests_inherit_from_the_workspace() {
    none(manifests::findings(&packages()));
}

#[test]
fn pure_packages_are_pure() {
    none(purity::in_manifests(&packages()));
    none(purity::in_sources(files()));
}

#[test]
fn domain_types_are_separate_from_their_encodings() {
    none(domain_types::findings(files()));
}

#[test]
fn sdk_types_are_frozen_or_can_grow() {
    none(frozen::findings(files()).unwrap());
}

#[test]
fn released_golden_files_are_unchanged() {
    none(golden::findings(files()));
}

#[test]
fn every_sdk_has_a_method_for_every_frame() {
    none(parity::findings(files()).unwrap());
}

#[test]
fn the_sdk_feature_table_is_current() {
    let files = files();
    let page = parity::page(files).unwrap();
    if std::env::var_os("THRONG_WRITE_FEATURES").is_some() {
        return std::fs::write(tree::root().join(parity::PAGE), page).unwrap();
    }
    assert!(
        files.text(parity::PAGE) == Some(&page),
        "run THRONG_WRITE_FEATURES=1 cargo test-package throng-tidy sdk"
    );
}

#[test]
fn every_package_has_the_version_of_the_workspace() {
    for file in version::corrected(files(), env!("CARGO_PKG_VERSION")).unwrap() {
        assert!(
            std::env::var_os("THRONG_WRITE_VERSION").is_some(),
            "{} has another version: run THRONG_WRITE_VERSION=1 cargo test-package throng-tidy version",
            file.path
        );
        std::fs::write(tree::root().join(file.path), file.text).unwrap();
    }
}

#[test]
fn nothing_installs_throng_from_a_public_host() {
    none(unpublished::findings(files()));
}

#[test]
fn files_are_short_enough() {
    let files = files();
    for long in length::too_long(files, length::LINES_AIM) {
        println!("note: {long}");
    }
    none(length::too_long(files, length::LINES_MAX));
}

#[test]
fn sources_have_module_docs_and_no_banned_constructs() {
    let files = files();
    none(source::findings(files));
    none(source::stale(files));
}

#[test]
fn tests_do_not_sleep() {
    none(waits::findings(files()));
}

#[test]
fn no_file_has_a_machine_specific_path_or_registry() {
    none(portability::findings(files()));
}

#[test]
fn injected_bugs_are_documented_and_run() {
    none(planted::findings(files()));
    none(planted::never_run(files()));
}

#[test]
fn the_architecture_names_every_package() {
    none(map::findings(files(), &packages()));
}

#[test]
fn links_resolve_and_named_pages_exist() {
    none(links::findings(files()));
}

#[test]
fn documented_metrics_exist() {
    none(metrics::findings(files()));
}

#[test]
fn every_must_has_a_positive_and_a_negative_test() {
    none(clauses::findings(files()).unwrap());
}

#[test]
fn the_specification_is_self_contained_and_readable() {
    none(spec::findings(files()).unwrap());
}

#[test]
fn locked_packages_come_from_the_default_registry_and_none_is_banned() {
    let files = files();
    let deny = files.text("deny.toml").expect("deny.toml exists");
    none(lock::findings(files.text("Cargo.lock").expect("Cargo.lock is committed"), deny).unwrap());
}

#[test]
fn licences_of_dependencies_are_on_the_list() {
    let host = command(Command::new(env!("CARGO")).arg("-vV").current_dir(tree::root()));
    let host = host
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .expect("cargo names its host");
    let metadata = command(
        Command::new(env!("CARGO"))
            .args([
                "metadata",
                "--format-version",
                "1",
                "--locked",
                "--filter-platform",
                host,
            ])
            .current_dir(tree::root()),
    );
    let files = files();
    none(licences::findings(&metadata, files.text("deny.toml").expect("deny.toml exists")).unwrap());
}

#[test]
fn every_test_target_has_a_tier() {
    let metadata = command(
        Command::new(env!("CARGO"))
            .args(["metadata", "--format-version", "1", "--no-deps"])
            .current_dir(tree::root()),
    );
    let files = files();
    let table = files.text(tiers::TABLE).expect("the table of tiers exists");
    none(tiers::findings(table, &metadata).unwrap());
    none(tiers::never_run(table, files, &packages()).unwrap());
}

#[test]
fn the_sdk_library_is_built_without_the_server_half_of_the_transport() {
    let features = command(
        Command::new(env!("CARGO"))
            .args(["tree", "--locked", "--package", "throng-ffi", "--edges", "normal"])
            .args(["--prefix", "none", "--format", "{lib} [{f}]"])
            .current_dir(tree::root()),
    );
    let transport = features
        .lines()
        .find(|line| line.starts_with("throng_transport "));
    assert_eq!(transport, Some("throng_transport []"));
}

fn files() -> &'static Tree {
    static FILES: LazyLock<Tree> = LazyLock::new(|| Tree::read().expect("the checkout is readable"));
    &FILES
}

fn packages() -> Vec<manifest::Manifest> {
    manifest::packages(files()).expect("manifests are TOML")
}

fn command(command: &mut Command) -> String {
    let output = command.output().expect("cargo runs");
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).expect("cargo writes UTF-8")
}

fn none(found: Vec<Finding>) {
    assert!(
        found.is_empty(),
        "{} findings:\n{}",
        found.len(),
        found.join("\n")
    );
}
