//! kubelet's plugin registration: `GetInfo` and `NotifyRegistrationStatus`.
//!
//! kubelet sends the socket's path as the authority, which tonic refuses. So this speaks just enough HTTP/2 itself: it
//! reads no headers, and answers both calls with the plugin's description. The second call's reply has no fields.

use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};

const SOCKET: &str = "/registration/csi.isthmus.dev-reg.sock";
const PREFACE_BYTES: usize = 24;
// Frame types and flags, from RFC 9113.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
/// `:status: 200` and the content type, in HPACK.
const HEAD: &[u8] = b"\x88\x0f\x10\x10application/grpc";
const TRAILER: &[u8] = b"\x00\x0bgrpc-status\x010";

pub async fn run(driver_socket: &str) -> anyhow::Result<()> {
    let mut info = Vec::new();
    for (number, text) in (1u8..).zip(["CSIPlugin", "csi.isthmus.dev", driver_socket, "1.0.0"]) {
        info.extend([number << 3 | 2, i8::try_from(text.len())?.cast_unsigned()]);
        info.extend(text.as_bytes());
    }
    let message = [&[0], &u32::try_from(info.len())?.to_be_bytes()[..], &info].concat();
    drop(std::fs::remove_file(SOCKET));
    let listener = UnixListener::bind(SOCKET)?;
    loop {
        tokio::spawn(serve(listener.accept().await?.0, message.clone()));
    }
}

async fn serve(mut socket: UnixStream, message: Vec<u8>) -> io::Result<()> {
    socket.read_exact(&mut [0; PREFACE_BYTES]).await?;
    socket.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    loop {
        let [high, middle, low, kind] = socket.read_u32().await?.to_be_bytes();
        let (flags, stream) = (socket.read_u8().await?, socket.read_u32().await?);
        let length = usize::from_be_bytes([0, 0, 0, 0, 0, high, middle, low]);
        socket.read_exact(&mut vec![0; length]).await?;
        let answer = match kind {
            SETTINGS if flags & ACK == 0 => frame(SETTINGS, ACK, 0, &[]),
            DATA if flags & END_STREAM != 0 => [
                frame(HEADERS, END_HEADERS, stream, HEAD),
                frame(DATA, 0, stream, &message),
                frame(HEADERS, END_HEADERS | END_STREAM, stream, TRAILER),
            ]
            .concat(),
            _ => continue,
        };
        socket.write_all(&answer).await?;
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = &payload.len().to_be_bytes()[5..];
    [length, &[kind, flags], &stream.to_be_bytes(), payload].concat()
}
