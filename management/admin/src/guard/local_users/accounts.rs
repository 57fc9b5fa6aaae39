//! Users and groups as the C library knows them, so that those of a directory service count too. Every call may block.

use std::ffi::{CStr, CString};
use std::mem::MaybeUninit;
use std::ptr::null_mut;

/// Room for one entry. A group's holds the names of all its members.
const ENTRY_BYTES_MAX: usize = 1 << 20;
/// As many as Linux lets a process have.
const GROUPS_MAX: libc::c_int = 65_536;

pub struct Account {
    pub name: CString,
    primary_group: libc::gid_t,
}

impl Account {
    pub fn of(uid: u32) -> Option<Account> {
        let (mut entry, mut found) = (MaybeUninit::uninit(), null_mut());
        let mut texts = vec![0; ENTRY_BYTES_MAX];
        // SAFETY: the call writes within `entry` and `texts`. It leaves `found` null, or points it to the filled `entry`, whose name is a
        // C string in `texts`.
        unsafe {
            libc::getpwuid_r(
                uid,
                entry.as_mut_ptr(),
                texts.as_mut_ptr(),
                texts.len(),
                &raw mut found,
            );
            found.as_ref().map(|it| Account {
                name: CStr::from_ptr(it.pw_name).to_owned(),
                primary_group: it.pw_gid,
            })
        }
    }

    pub fn is_in(&self, group: &str) -> bool {
        let (mut groups, mut count) = (vec![0; GROUPS_MAX as usize], GROUPS_MAX);
        // SAFETY: the name is a C string, and the call writes at most `count` groups.
        let outcome = unsafe {
            libc::getgrouplist(
                self.name.as_ptr(),
                self.primary_group,
                groups.as_mut_ptr(),
                &raw mut count,
            )
        };
        groups.truncate(usize::try_from(outcome).unwrap_or(0));
        group_id(group).is_some_and(|id| groups.contains(&id))
    }
}

fn group_id(name: &str) -> Option<libc::gid_t> {
    let name = CString::new(name).ok()?;
    let (mut entry, mut found) = (MaybeUninit::uninit(), null_mut());
    let mut texts = vec![0; ENTRY_BYTES_MAX];
    // SAFETY: the call writes within `entry` and `texts`. It leaves `found` null, or points it to the filled `entry`.
    unsafe {
        libc::getgrnam_r(
            name.as_ptr(),
            entry.as_mut_ptr(),
            texts.as_mut_ptr(),
            texts.len(),
            &raw mut found,
        );
        found.as_ref().map(|it| it.gr_gid)
    }
}
