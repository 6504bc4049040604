//! The names of the rules, as `explain`, the log, the history and the manual use them.

/// A reason to depart from redis-sentinel's decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    ManualPromotion,
    ReturningPrimary,
    DataBeforePriority,
    CannotServe,
    WaitForMissingData,
    FastFailover,
    StrictMode,
}

impl Rule {
    pub(crate) const ALL: [Self; 7] = [
        Self::ManualPromotion,
        Self::ReturningPrimary,
        Self::DataBeforePriority,
        Self::CannotServe,
        Self::WaitForMissingData,
        Self::FastFailover,
        Self::StrictMode,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::ManualPromotion => "manual-promotion",
            Self::ReturningPrimary => "returning-primary",
            Self::DataBeforePriority => "data-before-priority",
            Self::CannotServe => "cannot-serve",
            Self::WaitForMissingData => "wait-for-missing-data",
            Self::FastFailover => "fast-failover",
            Self::StrictMode => "strict-mode",
        }
    }
}

/// A set of rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Rules([bool; Rule::ALL.len()]);

impl Rules {
    pub(crate) const ALL: Self = Self([true; Rule::ALL.len()]);
    pub(crate) const NONE: Self = Self([false; Rule::ALL.len()]);

    pub(crate) const fn only(rule: Rule) -> Self {
        let mut rules = Self::NONE;
        rules.add(rule);
        rules
    }

    pub(crate) const fn contains(self, rule: Rule) -> bool {
        self.0[rule as usize]
    }

    pub(crate) const fn add(&mut self, rule: Rule) {
        self.0[rule as usize] = true;
    }

    pub(super) const fn extend(&mut self, rule: Option<Rule>) {
        if let Some(rule) = rule {
            self.add(rule);
        }
    }

    #[cfg(test)]
    pub(crate) const fn without(mut self, rule: Rule) -> Self {
        self.0[rule as usize] = false;
        self
    }

    /// The names, separated by commas. `None` for the empty set.
    pub(crate) fn names(self) -> Option<String> {
        let names: Vec<&str> =
            Rule::ALL.into_iter().filter(|rule| self.contains(*rule)).map(Rule::name).collect();
        (!names.is_empty()).then(|| names.join(","))
    }
}
