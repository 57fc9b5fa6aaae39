//! A transport that can't start.

use super::*;

#[test]
fn what_cannot_be_started_says_why() {
    let cluster = Cluster::new();
    let refuse = |config: Config| {
        let recorder = Arc::new(Recorder(Mutex::new(mpsc::channel().0)));
        Transport::start(config, recorder).err().unwrap()
    };
    let taken = UdpSocket::bind(free()).unwrap();
    let mut config = cluster.config(ONE, &[]);
    config.listen = taken.local_addr().unwrap();
    let error = refuse(config);
    assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    assert!(error.to_string().contains("127.0.0.1"), "{error}");
    let mut config = cluster.config(ONE, &[]);
    config.certificates = CertificateFiles::in_folder(Path::new("/nowhere"), "n1");
    assert_eq!(refuse(config).kind(), io::ErrorKind::NotFound);
    assert_eq!(
        refuse(cluster.config(ONE, &[(ONE, free())])).kind(),
        io::ErrorKind::InvalidInput
    );
    assert_eq!(
        refuse(cluster.config(ONE, &[(TWO, free()), (TWO, free())])).kind(),
        io::ErrorKind::InvalidInput
    );
}
