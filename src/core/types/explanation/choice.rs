//! Whether a person can choose a replica as the next primary.

use super::facts::Facts;
use super::findings::why_not;

impl Facts {
    /// Checks whether a person may choose this replica, or the best one, as the next primary. The error says why
    /// not.
    ///
    /// # Errors
    /// It can't be promoted.
    pub fn check_choice(&self, to: Option<&str>, accepts_loss: bool) -> Result<(), String> {
        let Some(to) = to else {
            return match self.fit().next() {
                Some(_) if !accepts_loss => Ok(()),
                Some(_) => Err("A loss can only be accepted for a replica that is named.".to_owned()),
                None if self.replicas.is_empty() => Err(format!("'{}' has no replica.", self.group)),
                None => Err(self
                    .replicas
                    .iter()
                    .map(|replica| why_not(self, replica))
                    .collect::<Vec<_>>()
                    .join(" ")),
            };
        };
        let Some(replica) = self.replicas.iter().find(|replica| replica.node.address == to) else {
            let known: Vec<&str> =
                self.replicas.iter().map(|replica| replica.node.address.as_str()).collect();
            return Err(format!("'{}' has no replica {to}. It has: {}.", self.group, known.join(", ")));
        };
        match &replica.obstacle {
            Some(obstacle) if !(accepts_loss && obstacle.costs_only_writes()) => Err(why_not(self, replica)),
            Some(_) | None => Ok(()),
        }
    }
}
