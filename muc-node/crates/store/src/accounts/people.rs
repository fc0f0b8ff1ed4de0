//! The lists of people that peers have sent, and the erased accounts that this site's list omits.

use std::collections::BTreeSet;

use warren_model::people::{Header, List, PeerLists};

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Field, Statement};

fn find<'a>(lists: &'a PeerLists, peer: &str, site: &str) -> Option<&'a List> {
    lists.get(peer)?.get(site)
}

fn entries(lists: &PeerLists) -> impl Iterator<Item = (&str, &str, &List)> {
    lists.iter().flat_map(|(peer, lists)| lists.iter().map(move |(site, list)| (&**peer, &**site, list)))
}

fn row_checksum(list: &List) -> u64 {
    list.sum().wrapping_add(list.header.version).into()
}

impl Snapshot<'_> {
    /// The unlisted accounts among those that have changed since `version`.
    pub fn unlisted_since(&mut self, version: u64) -> Result<BTreeSet<String>, StoreError> {
        let sql = "SELECT a.name FROM account_unlisted u JOIN account a ON a.name = u.account WHERE a.version > ?1";
        Ok(self.query::<String>(Statement::new(sql, [version.into()]), Columns::get)?.into_iter().collect())
    }

    /// All stored lists. Those that are unchanged in `cached` are not read again.
    pub fn peer_lists(&mut self, cached: &PeerLists) -> Result<PeerLists, StoreError> {
        let statement = Statement::new("SELECT peer, site, checksum FROM site_list", []);
        let rows: Vec<(Box<str>, Box<str>, u64)> = self.query(statement, |c| Ok((c.get()?, c.get()?, c.get()?)))?;
        let mut lists = PeerLists::new();
        for (peer, site, checksum) in rows {
            let list = match find(cached, &peer, &site) {
                Some(list) if row_checksum(list) == checksum => list.clone(),
                _ => self.site_list(&peer, &site)?,
            };
            lists.entry(peer).or_default().insert(site, list);
        }
        Ok(lists)
    }

    fn site_list(&mut self, peer: &str, site: &str) -> Result<List, StoreError> {
        let sql = "SELECT body FROM site_list WHERE peer = ?1 AND site = ?2";
        let statement = Statement::new(sql, [peer.into(), site.into()]);
        let body: String = self.query(statement, Columns::get)?.pop().unwrap_or_default();
        let (header, people): (Header, Vec<(String, String)>) =
            serde_json::from_str(&body).map_err(|error| StoreError::Corrupt(format!("the list of {site}: {error}")))?;
        Ok(List { header, names: people.into_iter().collect() })
    }
}

impl Transaction<'_> {
    /// Omits an account from the list of people.
    pub fn unlist(&mut self, account: &str) -> Result<(), StoreError> {
        self.execute("INSERT INTO account_unlisted (account) VALUES (?1) ON CONFLICT DO NOTHING", [account.into()])?;
        self.touch(account)
    }

    /// Reverses [`Self::unlist`].
    pub fn relist(&mut self, account: &str) -> Result<(), StoreError> {
        let sql = "SELECT count(*) FROM account_unlisted WHERE account = ?1";
        if self.count(Statement::new(sql, [account.into()]))? == 0 {
            return Ok(());
        }
        self.execute("DELETE FROM account_unlisted WHERE account = ?1", [account.into()])?;
        self.touch(account)
    }

    /// Writes the difference between the `stored` lists and `lists`.
    pub fn update_peer_lists(&mut self, stored: &PeerLists, lists: &PeerLists) -> Result<(), StoreError> {
        for (peer, site, _) in entries(stored).filter(|(peer, site, _)| find(lists, peer, site).is_none()) {
            self.execute("DELETE FROM site_list WHERE peer = ?1 AND site = ?2", [peer.into(), site.into()])?;
        }
        for (peer, site, list) in entries(lists).filter(|(peer, site, list)| find(stored, peer, site) != Some(*list)) {
            let people: Vec<_> = list.names.people().collect();
            let body = serde_json::json!([list.header, people]).to_string();
            self.execute(
                "INSERT INTO site_list (peer, site, checksum, body) VALUES (?1, ?2, ?3, ?4) \
                 ON CONFLICT (peer, site) DO UPDATE SET checksum = excluded.checksum, body = excluded.body",
                [peer.into(), site.into(), row_checksum(list).into(), body.value()],
            )?;
        }
        Ok(())
    }
}
