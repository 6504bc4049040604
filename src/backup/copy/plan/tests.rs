use super::*;
use crate::copy::Selection;
use crate::copy::functions::Library;
use crate::node::tests::node;

const ADD: (bool, bool) = (false, false);
const REPLACE: (bool, bool) = (true, false);
const EXACT: (bool, bool) = (true, true);

/// The warnings, or the refusal.
fn outcome(facts: &Facts, (replace, is_exact): (bool, bool)) -> Result<String, String> {
    let node =
        node("a", "maxmemory:100 used_memory:60 mem_not_counted_for_evict:0 maxmemory_policy:noeviction");
    let goal =
        Goal { address: "a", primaries: &[&node], replace, is_exact, has_functions: true, ..Goal::default() };
    decide(facts, &goal).map(|plan| plan.warnings.join(" ")).map_err(|error| error.to_string())
}

/// Each library has a name, a code and a function.
fn with_libraries(new: &[[&'static str; 3]], old: &[[&'static str; 3]]) -> Facts {
    let library = |&[name, code, function]: &[&'static str; 3]| {
        (name.to_owned(), Library { code: code.into(), functions: [function.to_owned()].into() })
    };
    let old_libraries = vec![Some(old.iter().map(library).collect())];
    Facts { libraries: new.iter().map(library).collect(), old_libraries, ..Facts::default() }
}

#[test]
fn a_library_with_other_code_is_named_with_its_fate() {
    let facts = with_libraries(&[["a", "1", "f"], ["b", "1", "g"]], &[["a", "2", "f"], ["b", "1", "g"]]);
    for (mode, end) in [(ADD, "add --replace: a."), (REPLACE, "OVERWRITTEN: a."), (EXACT, "replaced: a.")] {
        assert!(outcome(&facts, mode).unwrap().ends_with(end), "{end}");
    }
    let hidden = Facts { old_libraries: vec![None], ..facts };
    assert!(outcome(&hidden, ADD).unwrap().contains("unknown"));
}

#[test]
fn a_function_of_another_library_is_refused_unless_that_is_deleted() {
    let mut facts = with_libraries(&[["a", "1", "f"]], &[["b", "1", "f"]]);
    assert!(outcome(&facts, REPLACE).unwrap_err().contains("library 'b' has the function 'f' of 'a'"));
    assert!(outcome(&facts, EXACT).is_ok());
    facts.keeps_libraries = Some("NOPERM".to_owned());
    assert!(outcome(&facts, EXACT).unwrap_err().contains("FUNCTION DELETE of 'b'"));
}

#[test]
fn a_rollback_names_the_libraries_that_its_undo_cannot_bring_back() {
    let mut facts = with_libraries(&[], &[["a", "1", "f"], ["b", "1", "g"]]);
    assert!(!outcome(&facts, EXACT).unwrap().contains("undo"));
    facts.old_libraries.extend(with_libraries(&[], &[["a", "2", "f"], ["b", "1", "g"]]).old_libraries);
    assert!(outcome(&facts, EXACT).unwrap().ends_with("FUNCTION DUMP: a."));
    for has_undo in [false, true] {
        let plan = decide(&facts, &Goal { has_undo, has_functions: true, ..Goal::default() }).unwrap();
        assert_eq!(plan.warnings.concat().ends_with("FUNCTION DUMP: a."), has_undo);
    }
}

#[test]
fn only_a_library_that_is_loaded_can_be_refused() {
    let mut facts = with_libraries(&[["a", "1", "f"]], &[["a", "2", "f"]]);
    facts.refused_libraries.insert("a".to_owned(), "no".to_owned());
    assert!(outcome(&facts, ADD).is_ok());
    facts.unsupported.add("it has no room".to_owned(), b"key");
    let refusal = outcome(&facts, REPLACE).unwrap_err();
    assert!(refusal.contains("no room: 'key'") && refusal.contains("FUNCTION LOAD of 'a'"), "{refusal}");
}

#[test]
fn an_option_without_a_match_is_named_and_a_mistaken_list_is_refused() {
    let facts = |excluded: &str| {
        let selection = Selection {
            databases: [0, 4].into(),
            patterns: vec![b"*:1".into(), b"x*".into()],
            names: [b"key:1".into(), b"order".into()].into(),
            excluded: vec![excluded.into()],
        };
        let mut unmatched = Unmatched::new(&selection);
        unmatched.note_in_backup(&selection, 0, b"key:1");
        unmatched.note_for_exclusions(&selection, b"job:1");
        Facts { unmatched, ..Facts::default() }
    };
    assert!(
        outcome(&facts("job:*"), EXACT).unwrap().ends_with(": --db 4, --keys 'x*', --literal-key 'order'.")
    );
    for harmless in ["lock:*", "old *", "a:*,b:*", "{job}:*", "{job,lock}:old"] {
        assert!(outcome(&facts(harmless), EXACT).unwrap().ends_with(&format!(": --exclude '{harmless}'.")));
    }
    for list in [
        "lock:*,job:*",
        "lock:* job:*",
        "{lock:*,job:*}",
        "lock:*|job:*",
        "{lock,job}:*",
        "(lock|job):*",
        "[lock, job]:*",
    ] {
        let refusal = outcome(&facts(list), EXACT).unwrap_err();
        assert!(refusal.ends_with("'job:1'; write --exclude 'lock:*' --exclude 'job:*'"), "{refusal}");
    }
}

#[test]
fn keys_that_do_not_fit_or_add_up_are_refused() {
    let mut share = Share { largest: (50, "big".into()), ..Share::default() };
    share.demand.added = 50;
    let facts = Facts { shares: [(0, share)].into(), ..Facts::default() };
    assert!(outcome(&facts, ADD).unwrap_err().contains("the largest key is 'big'"));
    assert!(outcome(&Facts { read: 1, ..Facts::default() }, ADD).unwrap_err().contains("don't add up"));
}
