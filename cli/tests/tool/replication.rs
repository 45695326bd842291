//! Shows how far copies are, and copies the store of a running program.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::Stdio;
use std::thread;

use crate::common::*;
use crate::typing::at_terminal;
use cairnlog::Message;
use cairnlog::bindings::PropertiesFile;

#[test]
fn a_running_program_is_copied_and_its_copies_are_shown() {
    let (_directories, [store, copy]) = {
        let one = new_store();
        let other = new_store();
        ((one.0, other.0), [one.1, other.1])
    };
    append_lines(&store, "orders", "20 pears\n");
    let no_role = "no program has this store open with the option role";
    assert_fails(&run(&["replication", &store]), 1, &[no_role]);

    let (master, address) = open_master(&store);
    for _ in 0..200 {
        master.append(&Message::new("orders", &[b'x'; 900])).unwrap();
    }
    let end = master.max_offset();
    let shown = |store: &str| String::from_utf8(run(&["replication", store]).stdout).unwrap();
    let head = "role log_end peer peer_end lag_bytes lag_ms\n";
    wait_until("the master shows itself", || {
        shown(&store) == format!("{head}async_master {end} - - - -\n")
    });

    // The progress has a total and the lag.
    let screen = at_terminal(120, &["follow-broker", &address, &copy, "--once"], &[]);
    assert!(screen.contains(" s behind "), "{screen:?}");
    assert!(screen.contains("/199.95 KiB") && screen.contains("has everything"), "{screen:?}");
    assert_eq!(records(&copy).len(), 201);

    let mut following =
        cairnlog(["follow-broker", &address, &copy]).stderr(Stdio::null()).spawn().unwrap();
    let placed = master.append(&Message::new("orders", b"30 figs")).unwrap();
    let end = placed.end_offset();
    let level = format!("{} 0 0\n", placed.end_offset());
    wait_until("the copy is complete", || {
        let text = shown(&store);
        text.starts_with(&format!("{head}async_master {end} 127.0.0.1:")) && text.ends_with(&level)
    });
    wait_until("the copy shows its master", || {
        let text = shown(&copy);
        text.starts_with(&format!("{head}slave {end} 127.0.0.1:")) && text.ends_with(&level)
    });
    master.close().unwrap();
    wait_until("the copy misses its master", || {
        let output = run(&["replication", &copy]);
        output.status.code() == Some(1) && stderr(&output).contains("the slave has no master")
    });
    interrupt(&following);
    assert!(following.wait().unwrap().success());
}

#[test]
fn the_header_of_a_broker_can_be_json_or_binary() {
    let json = br#"{"code":1,"flag":1,"opaque":1,"remark":"closed for today"}"#;
    let binary = b"\0\x01\0\x01\xdf\0\0\0\x01\0\0\0\x01\0\0\0\x10closed for today\0\0\0\0";
    for (format, header, expected) in [
        (0, &json[..], "closed for today"),
        (1, binary, "closed for today"),
        (1, json, "no RocketMQ broker"),
        (2, binary, "no RocketMQ broker"),
    ] {
        let (_directory, copy) = new_store();
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap().to_string();
        let output = thread::scope(|scope| {
            scope.spawn(|| {
                let (mut link, _) = server.accept().unwrap();
                let mut length = [0; 4];
                link.read_exact(&mut length).unwrap();
                link.read_exact(&mut vec![0; u32::from_be_bytes(length) as usize]).unwrap();
                let length = u32::try_from(header.len()).unwrap();
                let lengths = [4 + length, format << 24 | length].map(u32::to_be_bytes);
                link.write_all(&[&lengths.concat(), header].concat()).unwrap();
            });
            run(&["follow-broker", &address, &copy, "--once"])
        });
        assert_fails(&output, 1, &[expected]);
    }
}

#[test]
fn a_stock_slave_gets_its_paths_as_text_and_replaces_no_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| text(&directory.path().join(name));
    let store = path("my shop");
    let target = path("b\u{fc}ro $(x) a\\b");
    let (master, _) = open_master(&store);
    wait_until("the master shows itself", || run(&["replication", &store]).status.success());
    assert_fails(&run(&["stock-slave", &store, &path("a,b")]), 1, &["comma"]);
    assert_eq!(run(&["stock-slave", &store, &target, "--port", "65535"]).status.code(), Some(2));

    fs::create_dir(&target).unwrap();
    fs::write(format!("{target}/namesrv.conf"), "mine=1\n").unwrap();
    // This slave never answers, so the command waits.
    let slave = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = slave.local_addr().unwrap().port().to_string();
    let mut command = cairnlog(["stock-slave", &store, &target, "--port", &port]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let printed: Vec<_> = lines.take_while(|line| !line.starts_with("Waiting")).collect();
    child.kill().unwrap();
    child.wait().unwrap();
    master.close().unwrap();

    for (program, file) in [("mqnamesrv", "namesrv.conf"), ("mqbroker", "broker.conf")] {
        let line = printed.iter().find(|line| line.contains(program)).unwrap();
        let expected = ["LC_ALL=C.UTF-8", program, "-c", &format!("{target}/{file}")];
        assert_eq!(shlex::split(line).unwrap(), expected);
    }
    let read = |name| fs::read(format!("{target}/{name}")).unwrap();
    let [broker, names] =
        ["broker.conf", "namesrv.conf"].map(|name| PropertiesFile::parse(&read(name)).unwrap());
    assert_eq!(broker.get("storePathCommitLog").unwrap(), format!("{target}/store/commitlog"));
    assert_eq!(names.get("kvConfigPath").unwrap(), format!("{target}/namesrv/kvConfig.json"));
    assert!(broker.get("brokerName").unwrap().starts_with("my-shop-"));
    assert_eq!(read("namesrv.conf.1"), b"mine=1\n");
    assert!(printed[0].contains("namesrv.conf.1"), "{printed:?}");
}
