use super::*;

fn key<R: Rows>(key: &R::Key<'_>) -> Vec<u8> {
    let mut row = Vec::new();
    key.write(&mut row);
    row
}

fn value<R: Rows>(value: &R::Value<'_>) -> Vec<u8> {
    let mut row = Vec::new();
    value.write(&mut row);
    row
}

fn hash(byte: u8) -> Hash {
    Hash::new([byte; 32])
}

#[test]
fn keys_sort_by_height() {
    let heights = [0, 1, 255, 256, 65_536, u64::MAX].map(Height::new);
    assert!(heights.is_sorted_by(|one, next| key::<Blocks>(one) < key::<Blocks>(next)));
}

#[test]
fn keys_round_trip() {
    let height = Height::new(7);
    let events = EventKey {
        term: SearchTerm::from_bytes([9; 16]),
        height,
    };
    assert_eq!(EventKey::read(&key::<Events>(&events)), Ok(events));
    let version = VersionKey {
        row: StateRow(b"row"),
        height,
    };
    assert_eq!(VersionKey::read(&key::<Versions>(&version)), Ok(version));
    let id = TransactionId::new(hash(3));
    assert_eq!(TransactionId::read(&key::<Transactions>(&id)), Ok(id));
}

#[test]
fn values_round_trip() {
    let place = TransactionLocation {
        height: Height::new(1 << 40),
        position: 70_000,
    };
    assert_eq!(
        TransactionLocation::read(&value::<Transactions>(&place)),
        Ok(place)
    );
    for before in [
        PreviousValue(None),
        PreviousValue(Some(b"")),
        PreviousValue(Some(b"x")),
    ] {
        assert_eq!(PreviousValue::read(&value::<Versions>(&before)), Ok(before));
    }
    let root = RootRow {
        block: BlockId::new(hash(1)),
        root: StateRoot::new(hash(2)),
    };
    assert_eq!(RootRow::read(&value::<Roots>(&root)), Ok(root));
}

#[test]
fn versions_of_different_keys_are_not_interleaved() {
    // The second row is the first one followed by an encoded height.
    let (short, long) = (StateRow(b"a"), StateRow(b"a\0\0\0\0\0\0\0\x05"));
    let at = |row, height| {
        let height = Height::new(height);
        key::<Versions>(&VersionKey { row, height })
    };
    let (low, high) = (at(short, 0), at(short, u64::MAX));
    assert!((0..9).all(|height| at(long, height) > high || at(long, height) < low));
}

#[test]
fn changed_rows_round_trip() {
    let rows = [&b""[..], b"a", b"abc"].map(StateRow);
    let joined = ChangedRows::concat(rows.into_iter());
    let read: Result<Vec<_>, _> = ChangedRows::from_bytes(&joined).iter().collect();
    assert_eq!(read, Ok(rows.to_vec()));
    let cut = ChangedRows::from_bytes(&joined[..joined.len() - 1]);
    assert!(cut.iter().any(|row| row == Err(RowError::Length)));
}

#[test]
fn invalid_rows_are_rejected() {
    assert_eq!(PreviousValue::read(b""), Err(RowError::Length));
    assert_eq!(PreviousValue::read(b"\0x"), Err(RowError::Invalid));
    assert_eq!(PreviousValue::read(b"\x02"), Err(RowError::Invalid));
    assert_eq!(RootRow::read(&[0; 63]), Err(RowError::Length));
    assert_eq!(<Height as RowKey>::read(&[0; 9]), Err(RowError::Length));
    assert_eq!(TransactionLocation::read(&[0; 3]), Err(RowError::Length));
    assert!(EventKey::read(&[0; 15]).is_err());
}
