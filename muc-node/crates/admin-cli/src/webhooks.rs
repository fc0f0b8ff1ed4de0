//! The commands for webhooks.

use clap::Subcommand;
use jid::BareJid;
use warren_admin::{AccountRequest, Request, Service, Urgency, Webhook};

use crate::Output;
use crate::accounts::{create, minute};
use crate::address::parse_room_jid;
use crate::call::{Call, variant};
use crate::change::apply;
use crate::console::Console;
use crate::list::print;

/// A subcommand of `webhook`.
#[derive(Clone, Debug, Subcommand)]
pub enum WebhookCommand {
    /// List the webhooks, including those that FederatedRooms declare
    List(Output),
    /// Create a webhook, and print its URL
    Create {
        /// Address of the room, such as ops@rooms.example.org
        #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
        room: BareJid,
        /// The webhook's name, such as alerts
        #[arg(value_name = "NAME")]
        name: String,
        /// The name under which its messages appear. Default: NAME
        #[arg(long, value_name = "TEXT")]
        nick: Option<String>,
        /// Make every post urgent
        #[arg(long)]
        urgent: bool,
        /// Make Alertmanager's notifications urgent if an alert has one of these severities, separated by commas
        #[arg(long, value_name = "SEVERITIES", value_delimiter = ',', conflicts_with = "urgent")]
        urgent_severities: Vec<String>,
        #[command(flatten)]
        output: Output,
    },
    /// Delete a webhook, so that its URL stops working
    Revoke {
        /// Address of the room, such as ops@rooms.example.org
        #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
        room: BareJid,
        /// The name that `webhook list` shows
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        output: Output,
    },
}

pub async fn run(command: &WebhookCommand, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    match command.clone() {
        WebhookCommand::List(output) => {
            let call = Call::start(service, Request::Accounts(AccountRequest::Webhooks));
            let webhooks = call.all(console, variant!(Webhook)).await?;
            print(
                &webhooks,
                ["ROOM", "NAME", "URGENT", "CREATED", "NICK"],
                row,
                "no room has a webhook",
                output,
                console,
            )
        }
        WebhookCommand::Create { room, name, nick, urgent, urgent_severities, output } => {
            let urgent_severities = urgent_severities.iter().map(|severity| severity.trim().to_owned()).collect();
            let urgency = Urgency { urgent, urgent_severities };
            let nick = nick.unwrap_or_else(|| name.clone());
            create(AccountRequest::CreateWebhook { room, name, nick, urgency }, output, service, console).await
        }
        WebhookCommand::Revoke { room, name, output } => {
            apply(Request::Accounts(AccountRequest::RevokeWebhook { room, name }), output, service, console).await
        }
    }
}

fn row(Webhook { room, name, nick, urgency, created }: &Webhook) -> [String; 5] {
    let urgent = match urgency.urgent_severities.iter().map(String::as_str).collect::<Vec<_>>().join(",") {
        _ if urgency.urgent => "always".to_owned(),
        severities if severities.is_empty() => "never".to_owned(),
        severities => severities,
    };
    [room.to_string(), name.clone(), urgent, created.map_or_else(|| "declared".to_owned(), minute), nick.clone()]
}
