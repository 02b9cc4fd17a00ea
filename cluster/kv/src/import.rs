//! Creation of a database with many rows, without a write-ahead log.
//!
//! Invariant: the directory contains the database only after [`Import::finish`]. Until then a
//! crash leaves files that the next creation deletes.

use std::marker::PhantomData;
use std::path::Path;

use pyralog_io::lock::LockFile;

use crate::database::{DatabaseMetadata, Meta, MetaKey, MetaValue};
use crate::engine::{Batch, Durability, Engine};
use crate::error::OpenError;
use crate::files::{DirContents, Layout, lock_store, make_dir};
use crate::options::{Options, SharedOptions};

/// New database that is being filled. Dropping it before [`Self::finish`] deletes its files.
pub struct Import<M> {
    // The engine closes its files before `creation` deletes them.
    engine: Engine,
    creation: Creation,
    metadata: PhantomData<M>,
}

/// Locked directory with an unfinished database.
struct Creation {
    layout: Layout,
    is_complete: bool,
    _lock: LockFile,
}

impl Drop for Creation {
    fn drop(&mut self) {
        if !self.is_complete {
            // If this fails too, the next creation deletes the rest.
            let _ = self.layout.abort_creation();
        }
    }
}

impl<M: DatabaseMetadata> Import<M> {
    /// Reports whether a directory contains no database, of any format. Other files are an error.
    pub fn is_vacant(dir: &Path) -> Result<bool, OpenError> {
        Ok(Layout::new(dir, M::KIND).inspect()? == DirContents::NoStore)
    }

    /// Locks a directory and starts a database in it. Returns `None` if it contains one.
    pub fn start(dir: &Path, options: &Options) -> Result<Option<Self>, OpenError> {
        if !Self::is_vacant(dir)? {
            return Ok(None);
        }
        make_dir(dir)?;
        let layout = Layout::new(dir, M::KIND);
        let lock = lock_store(&layout)?;
        // Another process may have created a database before this one got the lock.
        if !Self::is_vacant(dir)? {
            return Ok(None);
        }
        layout.start_creation()?;
        let creation = Creation {
            layout,
            is_complete: false,
            _lock: lock,
        };
        let shared = SharedOptions::of(options);
        let engine = Engine::create(
            &creation.layout.new_rocksdb_dir(),
            M::KIND.families,
            &shared,
        )
        .map_err(|error| creation.write_error(&error))?;
        Ok(Some(Self {
            engine,
            creation,
            metadata: PhantomData,
        }))
    }

    /// Creates an empty write batch.
    pub fn batch(&self) -> Batch<'_> {
        self.engine.batch()
    }

    /// Writes a batch. It becomes durable in [`Self::finish`].
    pub fn write(&self, batch: Batch<'_>) -> Result<(), OpenError> {
        self.engine
            .write(batch, Durability::OnFlush)
            .map_err(|error| self.creation.write_error(&error))
    }

    /// Writes the metadata, and makes the database durable and visible.
    pub fn finish(self, metadata: M) -> Result<(), OpenError> {
        let mut batch = self.batch();
        batch.put::<Meta<M>>(&MetaKey, &MetaValue(metadata));
        self.write(batch)?;
        self.engine
            .flush()
            .map_err(|error| self.creation.write_error(&error))?;
        let Self {
            engine,
            mut creation,
            ..
        } = self;
        drop(engine);
        creation.is_complete = true;
        creation
            .layout
            .finish_creation(metadata.id(), metadata.write_count())
    }
}

impl Creation {
    fn write_error(&self, error: &rocksdb::Error) -> OpenError {
        OpenError::Io {
            doing: "writing",
            path: self.layout.new_rocksdb_dir(),
            source: std::io::Error::other(error.to_string()),
        }
    }
}
