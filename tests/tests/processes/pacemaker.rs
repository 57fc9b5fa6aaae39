//! `docs/operate/pacemaker.md`, run as written: PostgreSQL under three real Pacemaker nodes.

mod rig;

use rig::{A1, B1, PATIENCE, Rig, W1};
use tests::patience::wait_until;

const AGENT: &str = "/usr/lib/ocf/resource.d/isthmus/volume";

type Scenario = fn(&mut Rig);

#[test]
fn the_service_returns_with_every_commit_and_never_has_two_writers() {
    let mut rig = Rig::start();
    check_the_agent_alone(&rig);
    rig.start_service();
    let scenarios: [(&str, Scenario); 7] = [
        ("planned move", planned_move),
        ("lost machine", lost_machine),
        ("cut link, the service's site loses", opposite_preferences),
        ("cut link, the service's site wins", standby_cut_off),
        ("cut link, Corosync's own choice", cut_link),
        ("fencing leaves the machine running", false_fencing),
        ("cut link under degrade, repaired by hand", stale_site),
    ];
    let mut downtimes = Vec::new();
    for (name, scenario) in scenarios {
        println!("== {name}");
        let before = rig.commits().len();
        scenario(&mut rig);
        downtimes.push((name, rig.downtime(before)));
        rig.check();
        rig.recover();
        rig.until_served();
        rig.check();
    }
    for (name, downtime) in downtimes {
        println!("{name}: {downtime:.1?}");
    }
}

fn check_the_agent_alone(rig: &Rig) {
    let [a1, b1, w1] = &rig.hosts;
    let gives = |action: &str, status: u8| {
        format!(
            "status=0; OCF_RESKEY_volume=db {AGENT} {action} || status=$?; test $status = {status}"
        )
    };
    a1.run(&format!("ocf-tester -n db -o volume=db {AGENT}"));
    a1.run("systemctl show -p After pacemaker | grep isthmusd.service");
    w1.run(&gives("monitor", 7));
    a1.run(&format!(
        "export OCF_RESKEY_CRM_meta_clone_max=2; {}",
        gives("start", 6)
    ));

    // The evicted holder fails, and its stop leaves the new one alone.
    a1.run(&gives("start", 0));
    b1.run(&gives("start", 0));
    a1.until(&gives("monitor", 1));
    a1.run(&gives("stop", 0));
    b1.run(&gives("monitor", 0));

    // With all nodes stopped, a read hangs and keeps the device open.
    for host in &rig.hosts {
        host.run("systemctl kill -s STOP isthmusd");
    }
    b1.run(
        "systemd-run --unit reader dd if=/dev/isthmus/db of=/dev/null iflag=direct bs=4k count=1",
    );
    b1.until("ls -l /proc/$(systemctl show --value -p MainPID reader)/fd | grep -E 'loop|nbd'");
    b1.run(&gives("monitor", 0));
    b1.run(&format!("SECONDS=0; {}; echo $SECONDS s", gives("stop", 0)));
    b1.run(&gives("monitor", 7));
    for host in &rig.hosts {
        host.run("systemctl kill -s CONT isthmusd");
    }
    a1.until("domain-ctl status | grep ^OK");
}

fn planned_move(rig: &mut Rig) {
    rig.move_to(B1);
}

fn lost_machine(rig: &mut Rig) {
    rig.power_off(B1);
    rig.until_served_at(A1);
}

/// Site-a has the primary and is the volume's preferred site. Corosync keeps site-b.
fn opposite_preferences(rig: &mut Rig) {
    rig.hosts[W1].run("domain-ctl set volume db --preferred-domain site-a");
    rig.move_to(A1);
    cut_against_site_a(rig);
    assert_eq!(rig.until_fenced(), A1);
    rig.until_served_at(B1);
}

/// The same with the service at site-b. It must outlast the pause without a restart.
fn standby_cut_off(rig: &mut Rig) {
    rig.move_to(B1);
    let server = "head -n 3 /srv/db/data/postmaster.pid";
    let before = rig.hosts[B1].run(server);
    cut_against_site_a(rig);
    assert_eq!(rig.until_fenced(), A1);
    rig.until_served_at(B1);
    assert_eq!(rig.hosts[B1].run(server), before);
}

fn cut_link(rig: &mut Rig) {
    rig.set_link(false);
    let fenced = rig.until_fenced();
    assert_ne!(rig.until_served(), fenced);
}

/// The old server is still committing when the new one starts. Only Isthmus stops it.
fn false_fencing(rig: &mut Rig) {
    rig.move_to(A1);
    rig.is_fencing_real = false;
    rig.hosts[A1].run("systemctl kill -s STOP corosync");
    rig.until_served_at(B1);
    rig.check();
    rig.until(A1, "isthmusd attachments | grep Ended");
    rig.is_fencing_real = true;
    rig.power_off(A1);
}

/// Site-a goes on alone before it is fenced. The service must not start without those commits.
fn stale_site(rig: &mut Rig) {
    rig.hosts[W1].run("domain-ctl set volume db --on-peer-loss degrade");
    rig.move_to(A1);
    cut_against_site_a(rig);
    let goal = rig.commits().len() + 5;
    wait_until("site-a commits alone", PATIENCE, || {
        (rig.commits().len() >= goal).then_some(())
    });
    assert_eq!(rig.until_fenced(), A1);
    rig.until(
        B1,
        "crm_mon -1 | grep 'db-volume.start.* b1 ' || findmnt /srv/db",
    );
    rig.hosts[B1].run("test ! -e /dev/isthmus/db");
    rig.recover();
    rig.until_served();
}

/// Left alone, Corosync keeps either site. This decides it, and changes nothing for Isthmus.
fn cut_against_site_a(rig: &Rig) {
    rig.set_link(false);
    rig.hosts[W1].run("ip rule add priority 1 to 10.0.1.10 ipproto udp dport 5405 blackhole");
}
