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

/// Start of the names of files that exist once another member has had data. Its number follows.
const BOOTSTRAPPED: &str = "bootstrapped-";
/// Exists if the cluster is that of a validator, and not that of a database.
const VALIDATOR: &str = "validator";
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
    /// The member belongs to the cluster of a validator.
    #[error(
        "{} belongs to the cluster of a validator; start it with pyralog-node --failover",
        .0.display()
    )]
    OfValidator(PathBuf),
    /// The member belongs to the cluster of a database.
    #[error("{} belongs to the cluster of a database; start it with pyralog-node --role pyramid --data-dir DIR", .0.display())]
    OfDatabase(PathBuf),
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
         backup: remove it with pyralog cluster remove, then add a new member",
        path.display()
    )]
    Lost {
        /// Number of the member.
        number: u16,
        /// Directory.
        path: PathBuf,
    },
}

fn io_error(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> MemberDirError {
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

    /// Reads the settings and the key in a directory; `None` if it is not that of a member.
    pub fn find(path: &Path) -> Result<Option<Self>, MemberDirError> {
        let first = path.join(format!("{MEMBER}1"));
        if first.is_dir() {
            return Err(MemberDirError::Parent { first });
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

    /// Marks the cluster as that of a validator.
    pub fn use_for_validator(&self) -> Result<(), MemberDirError> {
        if self.is_of_validator() {
            return Ok(());
        }
        write_file(&self.path.join(VALIDATOR), "")
    }

    fn is_of_validator(&self) -> bool {
        self.path.join(VALIDATOR).exists()
    }

    /// Fails if the cluster is that of a validator.
    pub fn use_for_database(&self) -> Result<(), MemberDirError> {
        if self.is_of_validator() {
            return Err(MemberDirError::OfValidator(self.path.clone()));
        }
        Ok(())
    }

    /// Creates the directory of another member, with the same keeper.
    pub(crate) fn create_new(&self, path: &Path) -> Result<PreparedMember, MemberDirError> {
        let keeper = self.path.join(KEEPER_KEY);
        let keeper = fs::read_to_string(&keeper).map_err(io_error("read", &keeper))?;
        let seed = random_seed()?;
        Ok(PreparedMember {
            dir: NewMemberDir::create(path, seed)?,
            cluster: self.settings.id,
            keeper: Zeroizing::new(keeper),
            is_of_validator: self.is_of_validator(),
        })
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

    /// Reports whether the member has never completed a start.
    pub fn is_unused(&self) -> bool {
        self.path.join(UNUSED).exists()
    }

    /// Notes that the member has data from now on.
    pub fn mark_used(&self) -> Result<(), MemberDirError> {
        let marker = self.path.join(UNUSED);
        if marker.exists() {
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

    /// Returns the error for missing data.
    pub fn lost(&self) -> MemberDirError {
        MemberDirError::Lost {
            number: self.number,
            path: self.path.clone(),
        }
    }
}

/// Records in the directory of a member that another one has data.
pub fn mark_bootstrapped(dir: &Path, other: u16) -> Result<(), MemberDirError> {
    if !has_bootstrap_mark(dir, other) {
        write_file(&dir.join(format!("{BOOTSTRAPPED}{other}")), "")?;
    }
    Ok(())
}

/// Reports whether [`mark_bootstrapped`] has recorded another member.
pub fn has_bootstrap_mark(dir: &Path, other: u16) -> bool {
    dir.join(format!("{BOOTSTRAPPED}{other}")).exists()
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

/// Member that the cluster does not know yet.
pub(crate) struct PreparedMember {
    dir: NewMemberDir,
    cluster: Hash,
    keeper: Zeroizing<String>,
    is_of_validator: bool,
}

impl PreparedMember {
    pub(crate) fn public_key(&self) -> PublicKey {
        SecretKey::from_seed(&self.dir.seed).public_key()
    }

    /// Writes the files of the member after the cluster has added it.
    pub(crate) fn complete(self, members: Vec<ClusterMember>) -> Result<(), MemberDirError> {
        let settings = ClusterSettings {
            id: self.cluster,
            members,
        };
        if self.is_of_validator {
            write_file(&self.dir.path.join(VALIDATOR), "")?;
        }
        self.dir.write(&settings, &self.keeper)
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
        keeper: &Seed,
    ) -> Result<(), MemberDirError> {
        let keeper = encode_seed(keeper);
        for (name, content) in [
            (SETTINGS, &*settings.to_text()),
            (KEEPER_KEY, &keeper),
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
    let addresses = addresses.flat_map(|member| [&member.client_address, &member.peer_address]);
    let mut known = BTreeSet::new();
    for address in addresses {
        check_address(address)?;
        if !known.insert(address) {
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
            .ok_or("expected two addresses, such as 10.0.0.1:5432,10.0.0.1:9092")?;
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

fn write_file(path: &Path, content: &str) -> Result<(), MemberDirError> {
    file::write_atomically(path, content.as_bytes(), Access::Owner).map_err(io_error("write", path))
}
