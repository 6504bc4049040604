//! Reads the settings of a data node that decide whether clients can write after a promotion.

use crate::link::client::Client;
use crate::types::explanation::ConfigReplies;

/// `None` if the node refuses CONFIG GET, or doesn't answer.
pub(crate) async fn read_config(client: &mut Client) -> Option<ConfigReplies> {
    let mut config = ConfigReplies::default();
    for pattern in ConfigReplies::LOGIN.into_iter().chain([ConfigReplies::WRITES]) {
        config.read(&client.ask(&["CONFIG", "GET", pattern]).await.ok()?);
    }
    Some(config)
}
