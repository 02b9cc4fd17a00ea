//! Directory of a member, with the settings of its cluster.

use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_io::file::{self, Access};
use pyralog_primitives::text::decode_hex_array;
use pyralog_primitives::{Hash, PublicKey, SecretKey};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::message::Progress;

/// Settings of the cluster.
const SETTINGS: &str = "cluster.toml";
/// Start of the name of the directory of a member.
const MEMBER: &str = "member-";
/// Secret key of the member.
const KEY: &str = "member.key";
/// Secret key of a member that has not completed joining its cluster.
const JOINING_KEY: &str = "joining.key";
/// Secret key that pays for anchors. All members have the same, because each can become the leader.
const KEEPER_KEY: &str = "keeper.key";
/// Exists until the first start of the member is complete.
const UNUSED: &str = "unused";

/// Start of the names of the files with the last known progress of each other member. Its number follows.
const PROGRESS: &str = "progress-";
/// Roles that decide in which groups the member votes, as of its first start.
const ROLES: &str = "roles";

/// Content of that file for a member without data.
const OBELISK_ONLY: &str = "obelisk";

/// Exists while the member becomes a single node.
const RECOVERING: &str = "recovering";
/// Exists after the member was removed from its cluster.
const REMOVED: &str = "removed";

/// Maximum number of members of a cluster. Too low: fewer failures are tolerated. Too high: commits wait for
/// more members.
pub const MEMBER_COUNT_MAX: usize = 9;

/// Maximum length of the address of a member. Too low: long host names fail. Too high: memberships
/// take space in each applied batch.
pub const ADDRESS_BYTES_MAX: usize = 255;

/// Seed of a secret key.
pub(crate) type Seed = Zeroizing<[u8; SecretKey::SEED_BYTES]>;

/// Members of a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSettings {
    /// Random id of the cluster.
    pub id: Hash,
    /// Members with their numbers from 1, in order.
    #[serde(rename = "member")]
    pub members: Vec<ClusterMember>,
}

/// Member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, BorshSerialize, BorshDeserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterMember {
    /// Number, which no other member ever has.
    pub number: u16,
    /// Host and port for clients of `PostgreSQL`.
    pub client_address: String,
    /// Host and port for other members.
    pub peer_address: String,
    /// Public key.
    pub key: PublicKey,
}

/// Directory of a member: its data, its key and the settings of the cluster.
pub struct MemberDir {
    /// Path of the directory.
    pub path: PathBuf,
    /// Members, as this one last knew them.
    pub settings: ClusterSettings,
    /// Number of this member.
    pub number: u16,
    /// Key of this member.
    pub key: SecretKey,
    /// Address at which the member listens for the others, if they connect to another one.
    pub peer_listen: Option<SocketAddr>,
}

/// Error of creating or reading the directory of a member. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum MemberDirError {
    /// A file cannot be read or written.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        /// Failed operation.
        doing: &'static str,
        /// File or directory.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
    /// The settings are invalid.
    #[error("{} is invalid: {cause}", path.display())]
    Settings {
        /// File.
        path: PathBuf,
        /// Cause.
        cause: String,
    },
    /// The number of members is not supported.
    #[error("a cluster has 1 to {MEMBER_COUNT_MAX} members, not {0}")]
    MemberCount(usize),
    /// The directory contains those of the members.
    #[error("name the directory of a single member, such as {}", first.display())]
    Parent {
        /// Directory of the first member.
        first: PathBuf,
    },
    /// The member has first started with other roles.
    #[error(
        "member {number} runs the groups of --role {roles}, and can add or drop only the role obelisk; correct --role"
    )]
    OtherRoles {
        /// Number of the member.
        number: u16,
        /// Its roles.
        roles: String,
    },
    /// The directory is neither that of a member nor that of a single node.
    #[error("the recovery of {dir} was interrupted; complete it: pyralog-node data recover {dir}", dir = .0.display())]
    Recovering(PathBuf),
    /// The data of the member are older than some that it has had.
    #[error("{} is an old copy of member {number}: another member knows a later state, so it could vote twice and lose \
    transactions; use the current directory, or remove the member with pyralog cluster remove, and join with an empty one", path.display())]
    Outdated {
        /// Number of the member.
        number: u16,

        /// Directory.
        path: PathBuf,
    },
    /// The address of the member cannot be resolved.
    #[error(
        "cannot find the address {address} of member {number}; set database.listen to one of this machine"
    )]
    UnknownHost {
        /// Host and port.
        address: String,
        /// Number of the member.
        number: u16,
    },
    /// The member was removed from its cluster.
    #[error("member {number} was removed from its cluster; delete {}", path.display())]
    Removed {
        /// Number of the member.
        number: u16,
        /// Directory.
        path: PathBuf,
    },
    /// The data of the member are missing, although it was started before.
    #[error(
        "member {number} has lost its data in {}: it could vote twice and lose transactions; do not restore a \
         backup: remove it with pyralog cluster remove, and join with an empty directory",
        path.display()
    )]
    Lost {
        /// Number of the member.
        number: u16,
        /// Directory.
        path: PathBuf,
    },
}

pub(crate) fn io_error(
    doing: &'static str,
    path: &Path,
) -> impl FnOnce(io::Error) -> MemberDirError {
    let path = path.to_owned();
    move |source| MemberDirError::Io {
        doing,
        path,
        source,
    }
}

impl ClusterSettings {
    fn check(&self) -> Result<(), String> {
        check_members(&self.members)
    }

    fn to_text(&self) -> String {
        toml::to_string(self).expect("the settings have only texts and numbers")
    }

    /// Replaces the settings in the directory of a member.
    pub fn replace(&self, dir: &Path) -> Result<(), MemberDirError> {
        write_file(&dir.join(SETTINGS), &self.to_text())
    }

    /// Returns a member.
    pub fn member(&self, number: u16) -> Option<&ClusterMember> {
        self.members.iter().find(|member| member.number == number)
    }
}

impl MemberDir {
    /// Creates the directories of all members of a new cluster in `dir`. Each member has two addresses:
    /// for clients, and for other members. Returns the directories.
    pub fn create_all(
        dir: &Path,
        addresses: &[MemberAddresses],
    ) -> Result<Vec<PathBuf>, MemberDirError> {
        let mut keys = Vec::with_capacity(addresses.len());
        let mut members = Vec::with_capacity(addresses.len());
        for (addresses, number) in addresses.iter().zip(1..) {
            let seed = random_seed()?;
            members.push(ClusterMember {
                number,
                client_address: addresses.client.clone(),
                peer_address: addresses.peer.clone(),
                key: SecretKey::from_seed(&seed).public_key(),
            });
            keys.push(seed);
        }
        let keeper = random_seed()?;
        let keeper = encode_seed(&keeper);
        let mut id = [0; Hash::BYTES];
        fill_random(&mut id)?;
        let settings = ClusterSettings {
            id: Hash::new(id),
            members,
        };
        let path = dir.join(SETTINGS);
        let invalid = |cause| MemberDirError::Settings { path, cause };
        settings.check().map_err(invalid)?;
        let mut builder = fs::DirBuilder::new();
        builder.mode(0o700).recursive(true);
        builder.create(dir).map_err(io_error("create", dir))?;
        let mut dirs = Vec::with_capacity(keys.len());
        for (member, seed) in settings.members.iter().zip(keys) {
            let path = dir.join(format!("{MEMBER}{}", member.number));
            let new = NewMemberDir::create(&path, seed)?;
            new.write(&settings, &keeper)?;
            dirs.push(path);
        }
        Ok(dirs)
    }

    /// Makes the data directory of a single node that of the first member of a new cluster. Its last step is atomic.
    /// `id` is that of its database, and `keeper` the key that pays for its anchors, if it has them.
    pub fn found(
        path: &Path,
        addresses: MemberAddresses,
        id: Option<Hash>,
        keeper: Option<&SecretKey>,
    ) -> Result<(), MemberDirError> {
        let id = id.map_or_else(|| random_seed().map(|seed| Hash::new(*seed)), Ok)?;
        let keeper = match keeper {
            Some(key) => key.to_seed(),
            None => load_keeper_key(path)?.to_seed(),
        };
        let dir = JoiningDir::open(path)?;
        let member = ClusterMember {
            number: 1,
            client_address: addresses.client,
            peer_address: addresses.peer,
            key: dir.public_key(),
        };
        let settings = ClusterSettings {
            id,
            members: vec![member],
        };
        settings.check().map_err(|cause| MemberDirError::Settings {
            path: path.join(SETTINGS),
            cause,
        })?;
        dir.complete(&settings, Some(&keeper))
    }

    /// Reads the settings and the key in a directory; `None` if it is not that of a member.
    pub fn find(path: &Path) -> Result<Option<Self>, MemberDirError> {
        let first = path.join(format!("{MEMBER}1"));
        if first.is_dir() {
            return Err(MemberDirError::Parent { first });
        }
        if path.join(RECOVERING).exists() {
            return Err(MemberDirError::Recovering(path.to_owned()));
        }
        let parts = [SETTINGS, KEY];
        let exists = parts.iter().any(|part| path.join(part).exists());
        let exists = exists && !path.join(JOINING_KEY).exists();
        let found = exists.then(|| Self::open(path)).transpose()?;
        match found {
            Some(found) if path.join(REMOVED).exists() => Err(found.removed()),
            found => Ok(found),
        }
    }

    /// Reports whether a directory has begun to join a cluster, and has not completed that.
    pub fn is_joining(path: &Path) -> bool {
        path.join(JOINING_KEY).exists()
    }

    /// Fails if the member would join or leave a group: the other members count on its votes. `roles` are `network`,
    /// `pyramid`, both with a comma, or else `obelisk`.
    pub fn check_roles(&self, roles: &str) -> Result<(), MemberDirError> {
        let roles = match fs::read_to_string(self.path.join(ROLES)) {
            Ok(first) if first != roles => first,
            Err(_) if roles == OBELISK_ONLY => "network, pyramid or both".to_owned(),
            _ => return Ok(()),
        };
        Err(MemberDirError::OtherRoles {
            number: self.number,
            roles,
        })
    }

    /// Like [`Self::find`], also for a directory whose recovery was interrupted.
    pub fn find_for_recovery(path: &Path) -> Result<Option<Self>, MemberDirError> {
        match Self::find(path) {
            Err(MemberDirError::Recovering(_)) => path
                .join(SETTINGS)
                .exists()
                .then(|| Self::open(path))
                .transpose(),
            found => found,
        }
    }

    /// Keeps the directory from starting, until [`Self::end_recovery`].
    pub fn begin_recovery(&self) -> Result<(), MemberDirError> {
        write_file(&self.path.join(RECOVERING), "")
    }

    /// Deletes the files of a member whose recovery has begun, and those with the names in `others`. Returns `false` if none has.
    pub fn end_recovery(path: &Path, others: &[&str]) -> Result<bool, MemberDirError> {
        if !path.join(RECOVERING).exists() {
            return Ok(false);
        }
        let delete = |name: &str| {
            let file = path.join(name);
            let deleted = if file.is_dir() {
                fs::remove_dir_all(&file)
            } else if file.exists() {
                fs::remove_file(&file)
            } else {
                Ok(())
            };
            deleted
                .and_then(|()| file::sync_dir(path))
                .map_err(io_error("delete", &file))
        };
        let entries = fs::read_dir(path)
            .map_err(io_error("read", path))?
            .flatten();
        let progress: Vec<_> = entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|name| name.starts_with(PROGRESS))
            .collect();
        let names = [SETTINGS, KEY, ROLES]
            .into_iter()
            .chain(progress.iter().map(String::as_str))
            .chain(others.iter().copied());
        names
            .chain([RECOVERING])
            .try_for_each(delete)
            .map(|()| true)
    }

    fn open(path: &Path) -> Result<Self, MemberDirError> {
        let file = path.join(SETTINGS);
        let text = fs::read_to_string(&file).map_err(io_error("read", &file))?;
        let invalid = |cause| MemberDirError::Settings {
            path: file.clone(),
            cause,
        };
        let settings: Result<ClusterSettings, _> = toml::from_str(&text);
        let settings = settings.map_err(|error| invalid(error.to_string()))?;
        settings.check().map_err(invalid)?;
        let file = path.join(KEY);
        let key = read_key(&file)?;
        let public = key.public_key();
        let member = settings.members.iter().find(|member| member.key == public);
        let member = member.ok_or_else(|| MemberDirError::Settings {
            path: file,
            cause: "no member of the cluster has this key".to_owned(),
        })?;
        Ok(Self {
            path: path.to_owned(),
            number: member.number,
            key,
            settings,
            peer_listen: None,
        })
    }

    /// Returns the member with this directory.
    pub fn member(&self) -> &ClusterMember {
        let member = self.settings.member(self.number);
        member.expect("it was found when the directory was read")
    }

    /// Resolves the address of this member for clients.
    pub fn client_address(&self) -> Result<SocketAddr, MemberDirError> {
        let address = &self.member().client_address;
        let resolved = address.to_socket_addrs().ok();
        let resolved = resolved.and_then(|mut addresses| addresses.next());
        resolved.ok_or_else(|| MemberDirError::UnknownHost {
            address: address.clone(),
            number: self.number,
        })
    }

    /// Reports whether the recovery of the member has begun.
    pub fn is_recovering(&self) -> bool {
        self.path.join(RECOVERING).exists()
    }

    /// Reports whether the member has never completed a start.
    pub fn is_unused(&self) -> bool {
        self.path.join(UNUSED).exists()
    }

    /// Notes that the member has data from now on.
    pub fn mark_used(&self, roles: &str) -> Result<(), MemberDirError> {
        let marker = self.path.join(UNUSED);
        if marker.exists() {
            write_file(&self.path.join(ROLES), roles)?;
            fs::remove_file(&marker).map_err(io_error("delete", &marker))?;
            file::sync_dir(&self.path).map_err(io_error("sync", &self.path))?;
        }
        Ok(())
    }

    /// Notes that the member was removed from its cluster, and returns the error that says so.
    pub fn mark_removed(&self) -> MemberDirError {
        match write_file(&self.path.join(REMOVED), "") {
            Ok(()) => self.removed(),
            Err(error) => error,
        }
    }

    fn removed(&self) -> MemberDirError {
        MemberDirError::Removed {
            number: self.number,
            path: self.path.clone(),
        }
    }

    /// Records the progress that another member has announced.
    pub fn set_progress(&self, other: u16, progress: &Progress) -> Result<(), MemberDirError> {
        let path = self.path.join(format!("{PROGRESS}{other}"));
        borsh::to_vec(progress)
            .and_then(|bytes| file::write_atomically(&path, &bytes, Access::Owner))
            .map_err(io_error("write", &path))
    }

    /// Returns the progress that another member has announced last; empty if it has announced none.
    pub fn progress(&self, other: u16) -> Progress {
        let bytes = fs::read(self.path.join(format!("{PROGRESS}{other}")));
        bytes
            .and_then(|bytes| borsh::from_slice(&bytes))
            .unwrap_or_default()
    }

    /// Returns the error for missing data.
    pub fn lost(&self) -> MemberDirError {
        MemberDirError::Lost {
            number: self.number,
            path: self.path.clone(),
        }
    }
}

/// New directory of a member, with its key in memory.
struct NewMemberDir {
    path: PathBuf,
    seed: Seed,
}

impl NewMemberDir {
    fn create(path: &Path, seed: Seed) -> Result<Self, MemberDirError> {
        let mut builder = fs::DirBuilder::new();
        builder.mode(0o700);
        builder.create(path).map_err(io_error("create", path))?;
        let path = path.to_owned();
        Ok(Self { path, seed })
    }

    fn write(&self, settings: &ClusterSettings, keeper: &str) -> Result<(), MemberDirError> {
        let key = encode_seed(&self.seed);
        let files = [
            (SETTINGS, &*settings.to_text()),
            (KEY, &key),
            (KEEPER_KEY, keeper),
            (UNUSED, ""),
        ];
        for (name, content) in files {
            write_file(&self.path.join(name), content)?;
        }
        Ok(())
    }
}

/// Directory of a member that joins with a token. Renaming its key to `member.key` completes the join.
pub(crate) struct JoiningDir {
    path: PathBuf,
    key: PublicKey,
}

impl JoiningDir {
    /// Creates the directory and the key, or reads those of an earlier attempt.
    pub(crate) fn open(path: &Path) -> Result<Self, MemberDirError> {
        let file = path.join(JOINING_KEY);
        if !file.exists() {
            let private = fs::Permissions::from_mode(0o700);
            fs::set_permissions(path, private).map_err(io_error("restrict access to", path))?;
            write_file(&file, &encode_seed(&*random_seed()?))?;
        }
        let (path, key) = (path.to_owned(), read_key(&file)?.public_key());
        Ok(Self { path, key })
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        self.key
    }

    /// Writes the files of the member after the cluster has added it.
    pub(crate) fn complete(
        self,
        settings: &ClusterSettings,
        keeper: Option<&Seed>,
    ) -> Result<(), MemberDirError> {
        let keeper = keeper.map(|seed| encode_seed(seed));
        for (name, content) in [
            (SETTINGS, &*settings.to_text()),
            keeper
                .as_ref()
                .map_or((ROLES, OBELISK_ONLY), |keeper| (KEEPER_KEY, keeper)),
            (UNUSED, ""),
        ] {
            write_file(&self.path.join(name), content)?;
        }
        let key = self.path.join(KEY);
        file::rename_durably(&self.path.join(JOINING_KEY), &key).map_err(io_error("create", &key))
    }
}

/// Checks the members of a cluster.
pub fn check_members(members: &[ClusterMember]) -> Result<(), String> {
    if !(1..=MEMBER_COUNT_MAX).contains(&members.len()) {
        return Err(MemberDirError::MemberCount(members.len()).to_string());
    }
    let is_sorted = |pair: &[ClusterMember]| pair[0].number < pair[1].number;
    if !members.windows(2).all(is_sorted) {
        return Err("the members are not sorted by their numbers".to_owned());
    }
    let addresses = members.iter();
    let peers = addresses.clone().map(|member| (&member.peer_address, true));
    // Members on different machines may listen for clients at the same local address.
    let is_local = |address: &str| {
        address
            .parse()
            .is_ok_and(|at: SocketAddr| at.ip().is_loopback() || at.ip().is_unspecified())
    };
    let clients =
        addresses.map(|member| (&member.client_address, !is_local(&member.client_address)));
    let mut known = BTreeSet::new();
    for (address, is_exclusive) in peers.chain(clients) {
        check_address(address)?;
        let is_taken = if is_exclusive {
            !known.insert(address)
        } else {
            known.contains(address)
        };
        if is_taken {
            return Err(format!(
                "the address {address} occurs twice; each member needs two addresses of its own"
            ));
        }
    }
    Ok(())
}

/// Checks a host with a port.
pub fn check_address(address: &str) -> Result<(), String> {
    let port = address.rsplit_once(':');
    let port = port.map(|(_, port)| port.parse::<u16>());
    let is_plain = address
        .chars()
        .all(|letter| letter.is_ascii_alphanumeric() || ".-_:[]%".contains(letter));
    if is_plain && address.len() <= ADDRESS_BYTES_MAX && matches!(port, Some(Ok(1..))) {
        return Ok(());
    }
    Err(format!("{address} is not a host with a port"))
}

/// Hosts and ports of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddresses {
    /// Address for clients.
    pub client: String,
    /// Address for other members.
    pub peer: String,
}

impl std::str::FromStr for MemberAddresses {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (client, peer) = text
            .split_once(',')
            .ok_or("expected two addresses, such as 10.0.0.1:5432,10.0.0.1:26659")?;
        Ok(Self {
            client: client.to_owned(),
            peer: peer.to_owned(),
        })
    }
}

/// Reads the key that pays for the anchors of a database. Creates it, unless the directory is that of a member:
/// all members have the same one.
pub fn load_keeper_key(database: &Path) -> Result<SecretKey, MemberDirError> {
    let path = database.join(KEEPER_KEY);
    if !path.exists() && !database.join(KEY).exists() {
        let seed = random_seed()?;
        write_file(&path, &encode_seed(&seed))?;
    }
    read_key(&path)
}

fn read_key(path: &Path) -> Result<SecretKey, MemberDirError> {
    let digits = fs::read_to_string(path).map_err(io_error("read", path))?;
    let seed = decode_hex_array(Zeroizing::new(digits).trim()).map(Zeroizing::new);
    let seed = seed.map_err(|_| MemberDirError::Settings {
        path: path.to_owned(),
        cause: "it is not a key of 64 hex digits".to_owned(),
    })?;
    Ok(SecretKey::from_seed(&seed))
}

fn encode_seed(seed: &[u8; SecretKey::SEED_BYTES]) -> Zeroizing<String> {
    Zeroizing::new(format!("{}\n", Hash::new(*seed)))
}

pub(crate) fn random_seed() -> Result<Seed, MemberDirError> {
    let mut seed = Seed::default();
    fill_random(&mut *seed)?;
    Ok(seed)
}

fn fill_random(bytes: &mut [u8]) -> Result<(), MemberDirError> {
    getrandom::fill(bytes).map_err(|error| {
        let source = io::Error::other(error.to_string());
        io_error("read", Path::new("random numbers of the system"))(source)
    })
}

pub(crate) fn write_file(path: &Path, content: &str) -> Result<(), MemberDirError> {
    file::write_atomically(path, content.as_bytes(), Access::Owner).map_err(io_error("write", path))
}
