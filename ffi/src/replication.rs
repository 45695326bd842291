//! Copies of a store on other machines.

use engine::ReplicationStatus;

use crate::arguments::invalid;
use crate::boundary;
use crate::error::cairn_error;
use crate::open_struct::OpenStruct;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// The state of a store's replication. Later changes do not change this object.
pub struct cairn_replication {
    status: ReplicationStatus,
    addresses: Vec<String>,
}

/// The role of a store, and the end of its log.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_replication_status {
    /// Set by `CAIRN_REPLICATION_STATUS_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// `none`, `async_master`, `sync_master` or `slave`, as the option `role` has it.
    pub role: cairn_str,
    /// Where a master listens for slaves; for a slave the address of its master.
    pub address: cairn_str,
    /// Why a slave has no master at present. Absent if it has one.
    pub failure: cairn_str,
    /// The physical offset after the last byte of this log.
    pub end: i64,
    /// The number of connected slaves of a master. 1 for a slave that is connected with its master.
    pub peers: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_replication_status {
    const MIN_SIZE: usize = size_of::<Self>();
}

/// A machine with which the store is connected.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_replication_peer {
    /// Set by `CAIRN_REPLICATION_PEER_INIT`.
    pub struct_size: u32,
    /// Always 0.
    pub reserved: u32,
    /// Its address. Absent if it is unknown. Valid until you free the `cairn_replication`.
    pub address: cairn_str,
    /// The physical offset after the last byte that it has.
    pub end: i64,
    /// How many bytes the slave lacks.
    pub lag_bytes: u64,
    /// How old the newest message is that the slave has, in milliseconds. 0 if it has them all.
    pub lag_ms: u64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_replication_peer {
    const MIN_SIZE: usize = size_of::<Self>();
}

/// Takes the state of the replication. Free it with `cairn_replication_free`.
///
/// Gives NULL for a reader if no process has the store open with a `role`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_take_replication(
    store: *const cairn_store,
    out_replication: *mut *mut cairn_replication,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_replication = require!(out out_replication).clear();
        let store = require!(store);
        let _inside = store.fence.enter();
        if let Some(status) = store.opened.replication_status()? {
            let address = |peer: &engine::ReplicationPeer| peer.address.map(|it| it.to_string());
            let addresses = status.peers.iter().map(|peer| address(peer).unwrap_or_default());
            out_replication.give(cairn_replication { addresses: addresses.collect(), status });
        }
        Ok(())
    })
}

/// Gives the role of the store and the end of its log.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_replication_totals(
    replication: *const cairn_replication,
    out_status: *mut cairn_replication_status,
) -> cairn_status {
    boundary!({
        let ReplicationStatus { role, end, address, peers, failure } =
            &require!(replication).status;
        require!(struct out_status).write(cairn_replication_status {
            struct_size: size_of::<cairn_replication_status>() as u32,
            reserved: 0,
            role: cairn_str::of(role.name().as_bytes()),
            address: cairn_str::of(address.as_bytes()),
            failure: failure.as_ref().map_or(cairn_str::ABSENT, |it| cairn_str::of(it.as_bytes())),
            end: end.to_i64(),
            peers: peers.len() as u64,
        });
        Ok(())
    })
}

/// Gives a machine with which the store is connected. `index` counts from 0.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last one.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_replication_peer_at(
    replication: *const cairn_replication,
    index: usize,
    out_peer: *mut cairn_replication_peer,
) -> cairn_status {
    boundary!({
        let replication = require!(replication);
        let out_peer = require!(struct out_peer);
        let peer = replication.status.peers.get(index).zip(replication.addresses.get(index));
        let (peer, address) =
            peer.ok_or_else(|| invalid(format!("the store has no connection {index}")))?;
        out_peer.write(cairn_replication_peer {
            struct_size: size_of::<cairn_replication_peer>() as u32,
            reserved: 0,
            address: match address.as_str() {
                "" => cairn_str::ABSENT,
                address => cairn_str::of(address.as_bytes()),
            },
            end: peer.end.to_i64(),
            lag_bytes: peer.lag_bytes,
            lag_ms: u64::try_from(peer.lag.as_millis()).unwrap_or(u64::MAX),
        });
        Ok(())
    })
}

/// Frees the state of a replication.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_replication_free(replication: *mut cairn_replication) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(replication) }
}

/// Makes a slave the master, because its old master is gone for good. From now on the store takes
/// appends.
///
/// The next opening needs the role `async_master` or `sync_master`. Make sure that the old master
/// does not come back as one. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the store is not a slave.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_promote(
    store: *mut cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let _inside = store.fence.enter_write()?;
        store.writer()?.promote()
    })
}

/// Like `cairn_store_promote`, and chooses the role: `async_master` or `sync_master`. Appends of a
/// `sync_master` wait for slaves, and fail until there are enough.
///
/// A store that was promoted to an async master can become a sync master later in this way.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_promote_to(
    store: *mut cairn_store,
    role: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let role = engine::Role::named(text!(role, InvalidArgument))?;
        let _inside = store.fence.enter_write()?;
        store.writer()?.promote_to(role)
    })
}
