//! Generates parts of the reference from the command line, the metrics and the values of the charts.

use std::fmt::Write as _;
use std::{env, fs};

use clap::{Arg, Command, CommandFactory as _};
use vedette::cli::Cli;

use super::{exposition, path, read};

const END: &str = "<!-- end of the generated part -->";

/// Checks that a marked part of a page has this text. With `VEDETTE_GENERATE=1`, writes it instead.
fn check(page: &str, part: &str, wanted: &str) {
    let (text, start) = (read(page), format!("<!-- generated: {part} -->\n"));
    let (before, rest) = text.split_once(&start).unwrap();
    let (present, after) = rest.split_once(END).unwrap();
    if env::var_os("VEDETTE_GENERATE").is_some() {
        // Other tests read the page meanwhile, so it must never be incomplete.
        let new = path(page).with_extension("new");
        fs::write(&new, [before, &start, wanted, END, after].concat()).unwrap();
        fs::rename(new, path(page)).unwrap();
    } else {
        let hint = "generate it again: VEDETTE_GENERATE=1 make documents TESTS=documents::generated";
        assert!(present == wanted, "the part '{part}' of {page} is not up to date; {hint}");
    }
}

/// Plain text as one line of Markdown that can stand in a table.
fn cell(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.replace('|', "\\|").replace('*', "\\*").replace('<', "\\<")
}

fn code<T: AsRef<str>>(words: impl IntoIterator<Item = T>) -> String {
    words.into_iter().map(|word| format!("`{}`", word.as_ref())).collect::<Vec<_>>().join(", ")
}

fn option_row(option: &Arg) -> String {
    let spelling = option.to_string().replace(['<', '>'], "").replace('|', "\\|");
    let others = option.get_all_aliases().into_iter().flatten().map(|name| format!("--{name}"));
    let names = code(
        [spelling].into_iter().chain(option.get_short().map(|letter| format!("-{letter}"))).chain(others),
    );
    let help =
        option.get_long_help().or_else(|| option.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut meaning = format!("{}.", cell(help.trim_end_matches('.')));
    if option.get_action().takes_values() {
        let values = code(option.get_possible_values().iter().map(clap::builder::PossibleValue::get_name));
        let default = code(
            option
                .get_default_values()
                .iter()
                .filter(|value| !value.is_empty() && !option.is_hide_default_value_set())
                .map(|value| value.to_string_lossy()),
        );
        for (title, list) in [("Values", values), ("Default", default)] {
            if !list.is_empty() {
                write!(meaning, " {title}: {list}.").unwrap();
            }
        }
    }
    format!("| {names} | {meaning} |\n")
}

fn option_rows(command: &Command) -> Vec<String> {
    let options = command.get_arguments().filter(|option| !option.is_hide_set() && option.get_id() != "help");
    options.map(option_row).collect()
}

/// A section for the command and for each one below it. A command that has all `common` rows only links to them.
fn describe(page: &mut String, name: &str, command: &Command, common: &[String]) {
    writeln!(page, "### {name}\n").unwrap();
    for text in [command.get_long_about().or_else(|| command.get_about()), command.get_after_help()]
        .into_iter()
        .flatten()
    {
        for paragraph in text.to_string().split("\n\n") {
            writeln!(page, "{}.\n", cell(paragraph).trim_end_matches('.')).unwrap();
        }
    }
    let mut rows = option_rows(command);
    if name != "vedette watch" && common.iter().all(|row| rows.contains(row)) {
        rows.retain(|row| !common.contains(row));
        page.push_str("It connects with the options of [`vedette watch`](#vedette-watch).\n\n");
    }
    if !rows.is_empty() {
        writeln!(page, "| argument | meaning |\n| --- | --- |\n{}", rows.concat()).unwrap();
    }
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help" && !inner.is_hide_set())
    {
        describe(page, &format!("{name} {}", inner.get_name()), inner, common);
    }
}

#[test]
fn the_options_are_those_of_the_command_line() {
    let (mut command, mut page) = (Cli::command(), String::new());
    command.build();
    let mut common = option_rows(command.find_subcommand("watch").unwrap());
    common.retain(|row| {
        row.starts_with("| `--") && !row.starts_with("| `--once") && !row.starts_with("| `--output")
    });
    describe(&mut page, "vedette", &command, &common);
    check("docs/reference/commands.md", "options", &page);
}

/// The row for the text of one metric: its lines HELP and TYPE, and its first series.
fn metric_row(family: &str) -> String {
    let lines: Vec<&str> = family.lines().collect();
    let (name, help) = lines[0].split_once(' ').unwrap();
    let (_, kind) = lines[1].rsplit_once(' ').unwrap();
    let labels =
        lines[2].split('"').step_by(2).filter_map(|part| part.strip_suffix('=')?.rsplit(['{', ',']).next());
    format!("| `{name}` | {kind} | {} | {} |\n", code(labels.filter(|label| *label != "le")), cell(help))
}

#[test]
fn the_metrics_are_those_that_a_daemon_serves() {
    let text = exposition();
    let mut families: Vec<&str> = text.split("# HELP ").skip(1).collect();
    for (part, prefix) in
        [("sentinel", "redis_"), ("backups", "vedette_backup_"), ("process", "process_"), ("own", "")]
    {
        let rows: String =
            families.extract_if(.., |family| family.starts_with(prefix)).map(metric_row).collect();
        let table = format!("| name | type | labels | meaning |\n| --- | --- | --- | --- |\n{rows}");
        check("docs/reference/metrics.md", part, &table);
    }
}

/// A row for each key of a `values.yaml` that has a value or a comment. The file has one key in each line.
fn values_table(file: &str) -> String {
    let mut table = String::from("| value | default | meaning |\n| --- | --- | --- |\n");
    let (mut keys, mut comment) = (Vec::new(), String::new());
    for line in file.lines().filter(|line| !line.is_empty()) {
        let text = line.trim_start();
        if let Some(words) = text.strip_prefix('#') {
            comment.push_str(words);
            continue;
        }
        let (key, value) = text.split_once(':').unwrap();
        keys.truncate((line.len() - text.len()) / 2);
        keys.push(key);
        if !value.is_empty() || !comment.is_empty() {
            writeln!(
                table,
                "| `{}` | {} | {} |",
                keys.join("."),
                code(value.strip_prefix(' ')),
                cell(&comment)
            )
            .unwrap();
        }
        comment.clear();
    }
    table
}

#[test]
fn the_values_are_those_of_the_charts() {
    for chart in ["vedette-operator", "vedette"] {
        check(
            "docs/reference/charts.md",
            chart,
            &values_table(&read(&format!("deploy/helm/{chart}/values.yaml"))),
        );
    }
}

/// Helm and kustomize read no file outside their folder.
#[test]
fn the_chart_of_the_operator_has_the_rules_for_the_daemons() {
    let file = "deploy/helm/vedette-operator/monitoring/fleets.yaml";
    let mut text = format!("{}\nspec:\n", read(file).split_once("\nspec:\n").unwrap().0);
    for line in read("deploy/alerts.yml").lines().skip_while(|line| line.starts_with('#')) {
        writeln!(text, "{}{line}", if line.is_empty() { "" } else { "  " }).unwrap();
    }
    if env::var_os("VEDETTE_GENERATE").is_some() {
        fs::write(crate::support::project().join(file), &text).unwrap();
    }
    assert_eq!(read(file), text, "the first line of {file} says how to renew it");
}
