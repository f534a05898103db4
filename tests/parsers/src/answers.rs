//! What servers answer to client checks, and the heartbeats of members.

const ANSWERS: [&str; 7] = [
    "\x01\x02\0\0\0\x01ring seqserial..round...\0\0\0\x02\0\0\x01\x2csignature.......",
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
    "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
    "+OK\r\n+PONG\r\n",
    "220-mail\r\n220 ready\r\n",
    "NR\0\0\0\x0c\0\0\0\x05saltE\0\0\0\x12C28P01\0Mwrong\0",
    "\x2f\0\0\0\n1\0abcd12345678\0\0\0----------------123456789012\0\x02\0\0\x02\x01\x03\x01\0\0\x03\0",
];

pub(crate) fn samples() -> Vec<String> {
    ANSWERS.map(str::to_owned).to_vec()
}

pub(crate) fn check(text: &str) {
    rgmanager::read_answer(text.as_bytes());
}

pub(crate) fn large(parts: usize) -> String {
    format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{}0\r\n\r\n", "2\r\nno\r\n".repeat(parts))
}
