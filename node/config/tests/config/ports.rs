//! Tests of port offsets: instances on one machine move default ports and keep explicit
//! ones.

use pyralog_config::{ConfigErrorKind, Layers, LoadedConfig};

fn load(layers: &Layers) -> LoadedConfig {
    layers
        .load()
        .unwrap_or_else(|mistakes| panic!("{mistakes}"))
}

fn ports(loaded: &LoadedConfig) -> [u16; 2] {
    let settings = loaded.settings();
    [settings.rpc.listen.port(), settings.metrics.listen.port()]
}

fn origins(loaded: &LoadedConfig) -> [String; 2] {
    ["rpc.listen", "metrics.listen"].map(|key| {
        let origin = loaded.origin(key);
        origin.expect("the setting exists").to_string()
    })
}

#[test]
fn instance_offsets_default_ports_by_ten() {
    let mut loaded = load(&Layers::new());
    loaded.offset_ports(3).unwrap();
    assert_eq!(ports(&loaded), [26687, 26690]);
    assert_eq!(origins(&loaded), ["--instance", "--instance"]);
}

#[test]
fn instance_zero_changes_nothing() {
    let mut loaded = load(&Layers::new());
    loaded.offset_ports(0).unwrap();
    assert_eq!(loaded, load(&Layers::new()));
}

#[test]
fn explicit_port_is_not_moved() {
    for (layers, origin) in [
        (Layers::new().set(["rpc.listen=127.0.0.1:5"]), "--set"),
        (
            Layers::new().environment([("PYRALOG_RPC__LISTEN", "127.0.0.1:5")]),
            "PYRALOG_RPC__LISTEN",
        ),
        (
            Layers::new().file("c.toml", "rpc.listen = \"127.0.0.1:5\""),
            "c.toml line 1",
        ),
    ] {
        let mut loaded = load(&layers);
        loaded.offset_ports(1).unwrap();
        assert_eq!(ports(&loaded), [5, 26670]);
        assert_eq!(origins(&loaded), [origin, "--instance"]);
        loaded.use_unused_ports();
        assert_eq!(ports(&loaded), [5, 0]);
        assert_eq!(origins(&loaded), [origin, "--with-unused-ports"]);
    }
}

#[test]
fn development_defaults_are_moved_but_free_ports_are_not() {
    let layers = Layers::new().dev(&[
        ("rpc.listen", "127.0.0.1:0"),
        ("metrics.listen", "127.0.0.1:9000"),
    ]);
    let mut loaded = load(&layers);
    loaded.offset_ports(2).unwrap();
    assert_eq!(ports(&loaded), [0, 9020]);
    assert_eq!(origins(&loaded), ["--dev", "--instance"]);
}

#[test]
fn port_offset_above_the_highest_port_is_rejected() {
    let mut loaded = load(&Layers::new());
    loaded.offset_ports(3887).unwrap();
    assert_eq!(ports(&loaded), [65527, 65530]);
    let layers = Layers::new().dev(&[("metrics.listen", "127.0.0.1:60000")]);
    for (instance, shown) in [
        (600, "metrics.listen with 60000"),
        (
            3888,
            "rpc.listen with 26657, p2p.listen with 26656, metrics.listen with 60000",
        ),
        (
            u16::MAX,
            "rpc.listen with 26657, p2p.listen with 26656, metrics.listen with 60000, \
             console.listen with 1317, database.listen with 25432",
        ),
    ] {
        let mut loaded = load(&layers);
        let mistakes = loaded.offset_ports(instance).unwrap_err();
        assert_eq!(loaded, load(&layers));
        let found: Vec<String> = mistakes
            .iter()
            .map(|mistake| match mistake.kind {
                ConfigErrorKind::PortTooHigh { port, .. } => format!("{} with {port}", mistake.key),
                _ => panic!("{mistake}"),
            })
            .collect();
        assert_eq!(found.join(", "), shown);
        let shown = mistakes.to_string();
        assert!(shown.contains(&format!("instance {instance} moves port ")));
    }
}

#[test]
fn port_offset_onto_an_explicit_port_is_rejected() {
    let mut loaded = load(&Layers::new().set(["rpc.listen=127.0.0.1:26670"]));
    let shown = loaded.offset_ports(1).unwrap_err().to_string();
    assert_eq!(
        shown,
        "--set: rpc.listen: metrics.listen uses the same port (--instance); \
         choose another port"
    );
    assert_eq!(ports(&loaded), [26670, 26660]);
}

#[test]
fn free_ports_may_be_equal() {
    let mut loaded = load(&Layers::new());
    loaded.use_unused_ports();
    assert_eq!(ports(&loaded), [0, 0]);
    loaded.offset_ports(1).unwrap();
    assert_eq!(ports(&loaded), [0, 0]);
}
