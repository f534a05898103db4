//! The socket of a fake systemd, for the moments that a real one cannot be held in. The file `state` has the properties
//! of the unit, and `own` those of rgmanager. A file `replaced` ends the next call, as a re-execution does.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{BufRead as _, BufReader, Read as _, Result, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;

use zbus::{Message, Variant};

pub(crate) fn serve(folder: &Path) {
    let (listener, folder) = (UnixListener::bind(folder.join("systemd")).unwrap(), folder.to_owned());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let folder = folder.clone();
            std::thread::spawn(move || answer(&stream, &folder));
        }
    });
}

fn properties(text: &str) -> BTreeMap<&str, Variant<'_>> {
    let mut all = BTreeMap::from([("Job", Variant::from((0_u32, "/")))]);
    for (name, value) in text.lines().filter_map(|line| line.split_once('=')) {
        let value = match name {
            "Job" => Variant::from((value.parse::<u32>().unwrap(), "/")),
            "ConditionResult" => Variant::from(value == "yes"),
            _ => value.parse::<u64>().map_or(Variant::from(value), Variant::from),
        };
        all.insert(name, value);
    }
    all
}

fn answer(mut stream: &UnixStream, folder: &Path) -> Result<()> {
    let mut reader = BufReader::new(stream);
    (&mut reader).lines().take(2).for_each(drop);
    stream.write_all(b"OK 0\r\n")?;
    loop {
        let mut header = [0; 16];
        reader.read_exact(&mut header)?;
        let length = |at: usize| u32::from_ne_bytes(header[at..at + 4].try_into().unwrap()) as usize;
        let mut call = vec![0; length(12).next_multiple_of(8) + length(4)];
        reader.read_exact(&mut call)?;
        if fs::remove_file(folder.join("replaced")).is_ok() {
            return Ok(());
        }
        writeln!(OpenOptions::new().create(true).append(true).open(folder.join("asked"))?, "call")?;
        let call = String::from_utf8_lossy(&call);
        let text = fs::read_to_string(folder.join(if call.contains("rgmanager") { "own" } else { "state" }))?;
        let (all, any_call) = (properties(&text), Message::method_call("/", "Call").build(&()).unwrap());
        let reply = Message::method_return(&any_call.header());
        let reply = match ["ActiveState", "Job"].into_iter().find(|name| call.contains(name)) {
            Some(name) => reply.build(&all[name]),
            None => reply.build(&all),
        };
        stream.write_all(reply.unwrap().data())?;
    }
}
