//! A room's alerts (`docs/internals/design/0035-alerts.md`). Nothing here has I/O, a clock or randomness.
//!
//! The [`Intake`] turns a webhook's [`Notification`]s into [`Entry`]s for the room log. Each site folds those entries,
//! and the people's marks, into its [`Set`]. The [`Schedule`] says when the alerts of that set page. The
//! [`Watch`] turns the silence of a site into entries.

mod entry;
mod id;
mod intake;
mod listing;
mod notification;
mod schedule;
mod set;
mod watch;

pub use entry::{Details, End, Entry, Firing, Kind, Mark, MarkKind, Person};
pub use id::{Id, Scope};
pub use intake::{Batch, Doubt, Intake, IntakeFact, IntakeKey, Names, Posted, Queued, Source, Summary};
pub use listing::{Acknowledger, Counts, Listing, Row, State, title};
pub use notification::{Notification, Report, Status};
pub use schedule::{Attempt, Schedule};
pub use set::{Alert, Arrival, Fact, Key, Loss, MarkKey, Origin, Series, SeriesState, Set};
pub use watch::{Phase, Pulse, Review, Watch};
