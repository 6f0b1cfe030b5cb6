//! What a start requires of the options. Opens no port and no storage.

use tocsin_service::address;

use crate::base::error::ClusterError;
use crate::base::options::{Options, Trust};
use crate::wire::tls::Tls;

impl Options {
    /// Checks addresses and credentials. Returns why a peer with the same settings would refuse
    /// this node's certificate, which stops no start.
    /// # Errors
    /// What stops a start, apart from the port and the storage.
    pub fn validate(&self) -> Result<Option<String>, ClusterError> {
        if self.listen.is_empty() {
            return Ok(None);
        }
        if self.require_auth && self.trust == Trust::Anyone {
            let why = "--cluster.require-auth needs --cluster.secret-file or --cluster.tls-config";
            return Err(ClusterError::Trust(why.into()));
        }

        for peer in &self.peers {
            split("--cluster.peer", peer)?;
        }
        self.listen_address()?;
        self.advertised_port()?;

        Ok(Tls::new(&self.trust, &self.label)?.summary.objection)
    }

    pub(super) fn listen_address(&self) -> Result<(&str, u16), ClusterError> {
        split("--cluster.listen-address", &self.listen)
    }

    /// 0 stands for the port that the node listens on.
    pub(super) fn advertised_port(&self) -> Result<u16, ClusterError> {
        match self.advertise.as_str() {
            "" => Ok(0),
            given => Ok(split("--cluster.advertise-address", given)?.1),
        }
    }
}

fn split<'a>(flag: &'static str, value: &'a str) -> Result<(&'a str, u16), ClusterError> {
    address::split(value).ok_or_else(|| ClusterError::Address { flag, value: value.to_owned() })
}
