//! The table of the admin API's endpoints. The router, the role check, the OpenAPI document and the typed client are derived from it.
//!
//! ```text
//! /// The summary. Further lines become the description.
//! name: Role METHOD "/path/{parameter}" (parameter: DESCRIPTION) query(Type) body(Type)
//!     => Response [200 "Each status of success"] or [409 "Each unusual status of failure"];
//! ```
//!
//! A row expands to two items with its name: a function, which builds a client's [`Request`], and a struct, which is the request as
//! the server has parsed it. The server does not compile until it implements its `Handler` for that struct.
//!
//! The usual failures need no mention: 400 for a query or a change, 404 for a path parameter, 415 for a body, 409 and 503 for a change.

use crate::endpoint::{Endpoint, Operation, Parser, Request, endpoints};
use crate::kubectl::*;
use crate::*;

const BACKUP: &str = "The backup's ID, or a unique prefix of it";
const CREDENTIAL: &str = "The holder's name";
const DELETED: &str = "The deleted volume's ID";
const DOMAIN: &str = "The cluster domain's name";
const JOB: &str = "The job's ID";
const NODE: &str = "The node's name";
const OBJECT: &str = "The object's name";
const PEER: &str = "The peer's name";
const PROTECTION: &str = "The protection's name";
const REPOSITORY: &str = "The repository's name";
const SCHEDULE: &str = "The schedule's name";
const SNAPSHOT: &str = "The snapshot's name";
const VOLUME: &str = "The volume's name";

endpoints! {
    /// The cluster at a glance
    get_status: Viewer GET "/v1/status" => Status [200 "OK"];
    /// The audit trail: who changed what, when and why, oldest first
    /// With `accept: text/event-stream`, the answer is a stream of server-sent events. Each message is an EventList of the new events;
    /// its ID is the revision to resume after, with `after` or `last-event-id`. The first message repeats the latest that the nodes have seen.
    /// A stream ends after 30 s, so that credentials are checked again.
    list_events: Viewer GET "/v1/events" query(EventsQuery) => EventList [200 "OK"] or [503 "Too many streams"];
    /// The latencies that the reachable nodes have kept, for up to a week
    /// Without `volume`, the series are those of the nodes and the links.
    list_latencies: Viewer GET "/v1/latencies" query(LatencyQuery)
        => LatencyList [200 "OK"] or [404 "No such volume", 503 "This node does not know the volume, and reaches no majority"];
    /// The links between the data domains
    list_links: Viewer GET "/v1/links" => LinkList [200 "OK"];
    /// The NBD connections that have a volume open
    list_clients: Viewer GET "/v1/clients" query(VolumeQuery)
        => NbdClientList [200 "OK"] or [404 "No such volume", 503 "This node does not know the volume, and reaches no majority"];
    /// This node's metrics in the Prometheus text format; see docs/reference/metrics.md
    get_metrics: Viewer GET "/metrics" => String [200 "OK"];
    /// This document
    get_openapi: Viewer GET "/v1/openapi.json" => Object [200 "OK"];

    /// All cluster domains
    list_domains: Viewer GET "/v1/clusterdomains" => ClusterDomainsStatus [200 "OK"];
    /// Why a domain is in its state, which rule applies, and what would change it
    explain_domain: Viewer GET "/v1/clusterdomains/{name}/explain" (name: DOMAIN) => Explanation [200 "OK"];
    /// Lets a domain serve again
    activate_domain: Operator POST "/v1/clusterdomains/{name}/activate" (name: DOMAIN) body(DomainChange)
        => DomainChanged [202 "Started", 200 "The domain is already active"];
    /// Stops a domain from serving
    deactivate_domain: Operator POST "/v1/clusterdomains/{name}/deactivate" (name: DOMAIN) body(DomainChange)
        => DomainChanged [202 "Started", 200 "A dry run, or the domain is already inactive"];
    /// Moves all primaries out of a domain before planned downtime
    /// The header `isthmus-request-id` is ignored.
    relocate_domain: Operator POST "/v1/clusterdomains/{name}/relocate" (name: DOMAIN) body(DomainRelocate) => DomainRelocated [202 "Started"];
    /// Activations and deactivations, oldest first
    list_domain_updates: Viewer GET "/v1/clusterdomainupdates" => ClusterDomainUpdateList [200 "OK"];
    /// The outcome of recent failovers for each volume, newest first
    list_failovers: Viewer GET "/v1/failovers" => FailoverReportList [200 "OK"];

    /// All volumes
    list_volumes: Viewer GET "/v1/volumes" => VolumeList [200 "OK"];
    /// Creates a thin volume with a replica in each data domain: empty, or a clone of a snapshot
    create_volume: Operator POST "/v1/volumes" body(NewVolume) => VolumeCreated [201 "Created"] or [404 "No such snapshot"];
    /// One volume
    get_volume: Viewer GET "/v1/volumes/{name}" (name: VOLUME) => ObservedVolume [200 "OK"];
    /// Deletes a volume that has no primary
    delete_volume: Admin DELETE "/v1/volumes/{name}" (name: VOLUME) query(DeleteVolumeQuery) => VolumeDeleted [200 "Done"];
    /// Why a volume is in its state, which rule applies, and what would change it
    explain_volume: Viewer GET "/v1/volumes/{name}/explain" (name: VOLUME) => Explanation [200 "OK"];
    /// Grows a volume on all replicas, even while it is in use
    expand_volume: Operator POST "/v1/volumes/{name}/expand" (name: VOLUME) body(ExpandVolume) => ObservedVolume [200 "Done"];
    /// Sets and removes labels of a volume
    label_volume: Operator POST "/v1/volumes/{name}/labels" (name: VOLUME) body(LabelVolume) => ObservedVolume [200 "Done"];
    /// The volumes that have a label, as this node knows them; it asks no other node, so this is cheap to poll
    list_labels: Viewer GET "/v1/labels" query(LabelQuery) => LabelList [200 "OK"];
    /// Changes the given settings of a volume
    change_policy: Operator POST "/v1/volumes/{name}/policy" (name: VOLUME) body(ChangePolicy) => ObservedVolume [200 "Done"];
    /// Changes the given I/O limits of a volume, also while it is in use; needs level 3
    limit_volume: Operator POST "/v1/volumes/{name}/limits" (name: VOLUME) body(LimitVolume) => ObservedVolume [200 "Done"];
    /// Chooses the correct replica for blocks that are known to differ; changes no data if none do
    mend_volume: Admin POST "/v1/volumes/{name}/mend" (name: VOLUME) body(MendVolume) => ObservedVolume [200 "Done"];
    /// Starts a pass of the scrub on each reachable replica of a volume, ahead of other volumes
    /// A regular pass that is running ends first. The `scrub` of the volume's replicas shows the progress.
    /// This needs no majority, and the header `isthmus-request-id` is ignored.
    scrub_volume: Operator POST "/v1/volumes/{name}/scrub" (name: VOLUME) body(ScrubVolume)
        => ScrubBegun [202 "At least one replica is being scrubbed"] or [409 "No replica can be scrubbed", 503 "This node reaches no replica"];
    /// Publishes a volume to a node for an orchestrator: clients can connect only there
    publish_volume: Operator POST "/v1/volumes/{name}/publish" (name: VOLUME) body(PublishVolume) => ObservedVolume [200 "Done"];
    /// Unpublishes a volume from a node; refused until it is proven that the node serves no client
    unpublish_volume: Operator POST "/v1/volumes/{name}/unpublish" (name: VOLUME) body(UnpublishVolume) => ObservedVolume [200 "Done"];
    /// Lets a node's machine use the volume as a block device; `isthmusd attach` calls this
    attach_volume: Operator POST "/v1/volumes/{name}/attach" (name: VOLUME) body(AttachVolume) => ObservedVolume [200 "Done"];
    /// Admits the second holder of a hand-over; the first holder's device calls this once it has flushed
    confirm_hand_over: Operator POST "/v1/volumes/{name}/confirm-hand-over" (name: VOLUME) body(ConfirmHandOver) => ObservedVolume [200 "Done"];
    /// Ends an attachment: its device can no longer read or write
    detach_volume: Operator POST "/v1/volumes/{name}/detach" (name: VOLUME) body(DetachVolume) => ObservedVolume [200 "Done"];
    /// Starts a planned move of a volume's primary
    relocate_volume: Operator POST "/v1/volumes/{name}/relocate" (name: VOLUME) body(Relocate) => ObservedVolume [202 "Started"];
    /// For a volume without a valid in-sync set: shows what its replicas hold, or chooses which to keep
    recover_volume: Admin POST "/v1/volumes/{name}/recover" (name: VOLUME) body(RecoverVolume)
        => VolumeRecovery [200 "The replicas, and which was chosen"];
    /// Adds a replica of the volume on a node
    add_replica: Operator POST "/v1/volumes/{name}/replicas" (name: VOLUME) body(AddReplica)
        => ObservedVolume [200 "Done; the replica syncs automatically"];
    /// Removes the volume's replica from a node
    remove_replica: Admin DELETE "/v1/volumes/{name}/replicas/{node}" (name: VOLUME, node: NODE) query(ReasonQuery) => ObservedVolume [200 "Done"];
    /// The deleted volumes that can still be undeleted
    list_deleted_volumes: Viewer GET "/v1/deletedvolumes" => DeletedVolumeList [200 "OK"];
    /// Erases a deleted volume now
    erase_volume: Admin DELETE "/v1/deletedvolumes/{id}" (id: DELETED) query(ReasonQuery) => VolumeDeleted [200 "Done"];
    /// Brings a deleted volume back
    undelete_volume: Operator POST "/v1/deletedvolumes/{id}/undelete" (id: DELETED) body(UndeleteVolume) => VolumeCreated [200 "Done"];

    /// The snapshots, oldest first
    list_snapshots: Viewer GET "/v1/snapshots" query(VolumeQuery)
        => SnapshotList [200 "OK"] or [404 "No such volume", 503 "This node does not know the volume, and reaches no majority"];
    /// Takes a snapshot of one volume, or of several at one point in time
    create_snapshot: Operator POST "/v1/snapshots" body(CreateSnapshot)
        => SnapshotCreated [201 "The snapshot is ready", 202 "The snapshot is still being taken; ask for it by name"] or [404 "No such volume"];
    /// One snapshot
    get_snapshot: Viewer GET "/v1/snapshots/{name}" (name: SNAPSHOT)
        => ObservedSnapshot [200 "OK"] or [503 "This node does not know the snapshot, and reaches no majority"];
    /// Deletes a snapshot; its space is freed in the background
    delete_snapshot: Admin DELETE "/v1/snapshots/{name}" (name: SNAPSHOT) query(DeleteSnapshotQuery) => SnapshotDeleted [200 "Done"];
    /// Keeps a snapshot from being deleted, and its deleted volumes from being erased
    hold_snapshot: Operator POST "/v1/snapshots/{name}/hold" (name: SNAPSHOT) body(ChangeHold) => SnapshotHolds [200 "Done, or it had that hold already"];
    /// Ends a hold
    release_snapshot: Operator POST "/v1/snapshots/{name}/release" (name: SNAPSHOT) body(ChangeHold)
        => SnapshotHolds [200 "Done, or it had no hold"] or [409 "It has holds, but none with that tag"];
    /// Restores the volumes of a snapshot together: all of them, or none
    restore_group: Admin POST "/v1/snapshots/{name}/restore" (name: SNAPSHOT) body(RestoreGroup) => GroupRestoreBegun [202 "Started; the job shows the progress"];
    /// Lets clients use a volume that may be half restored
    accept_half_restore: Admin POST "/v1/volumes/{name}/accept-half-restore" (name: VOLUME) body(AcceptHalfRestore) => ObservedVolume [200 "Done"];
    /// Restores a volume to one of its snapshots, after taking another
    restore_volume: Admin POST "/v1/volumes/{name}/restore" (name: VOLUME) body(RestoreVolume)
        => RestoreBegun [202 "Started; the volume's `restore` and `last_restore` show the progress"];
    /// Sends a snapshot, or its changes since an older one, as a difference stream
    /// A job holds the snapshots meanwhile. The stream is complete only if it ends with its trailer. A client that reads nothing for a
    /// minute is dropped, and can continue with `offset` at any data node.
    export_snapshot: Admin POST "/v1/snapshots/{name}/export" (name: SNAPSHOT) body(ExportSnapshot) => DifferenceStream [200 "The stream"];
    /// Begins to import a difference stream into a new volume, or onto an existing one
    /// Send the stream to the same node within five seconds, with `PUT /v1/jobs/{id}/stream`. Otherwise the job fails.
    import_volume: Admin POST "/v1/volumes/{name}/import" (name: VOLUME) body(ImportVolume) => ImportBegun [202 "Started"];
    /// Delivers the whole stream of an import, with its header
    /// The job fails if the stream is truncated or damaged, or stalls for a minute. The volume takes clients once the job has succeeded.
    put_import_stream: Admin PUT "/v1/jobs/{id}/stream" (id: JOB) body(DifferenceStream) => ObservedJob [200 "The stream is written"];
    /// Makes a clone independent of its origin, while clients keep using it
    /// This begins or joins a job. For a volume that was flattened already, it returns that job.
    flatten_volume: Operator POST "/v1/volumes/{name}/flatten" (name: VOLUME) body(FlattenVolume)
        => ObservedJob [202 "The job"] or [409 "The volume is not a clone, a disk lacks the space, or the cluster is below level 3"];
    /// One page of the ranges that were written, zeroed or trimmed between two snapshots
    get_changed_blocks: Viewer GET "/v1/volumes/{name}/changed-blocks" (name: VOLUME) query(ChangedBlocksQuery)
        => ChangedBlocks [200 "OK"] or [409 "No replica can list the changes", 503 "No majority of kvdb's voters answers"];
    /// A range of one volume in a snapshot
    get_snapshot_data: Admin GET "/v1/snapshots/{name}/data" (name: SNAPSHOT) query(SnapshotDataQuery)
        => VolumeData [200 "OK"] or [409 "No replica has good data for the range", 503 "No replica answers"];

    /// Begins a job that reads all data of one copy of some volumes, and records the result
    begin_drill: Operator POST "/v1/drills" body(BeginDrill) => ObservedJob [202 "The job"] or [404 "No such copy or volume"];
    /// Records the result of a drill that a client has run
    record_drill: Admin POST "/v1/drills/results" body(RecordDrill) => DrillRecorded [200 "Done"] or [404 "No such copy"];

    /// The schedules, with their due, finished, failed and missed runs
    list_schedules: Viewer GET "/v1/schedules" => ScheduleList [200 "OK"];
    /// Creates a schedule of snapshots, backups or drills
    create_schedule: Operator POST "/v1/schedules" body(CreateSchedule) => ObservedSchedule [201 "Created"] or [404 "No such volume"];
    /// One schedule
    get_schedule: Viewer GET "/v1/schedules/{name}" (name: SCHEDULE) => ObservedSchedule [200 "OK"];
    /// Deletes a schedule; its snapshots stay
    delete_schedule: Operator DELETE "/v1/schedules/{name}" (name: SCHEDULE) query(ReasonQuery) => ScheduleDeleted [200 "Done"];
    /// Replaces a schedule's plan, or creates the schedule; the new keep rules apply to its older snapshots, too
    replace_schedule: Admin POST "/v1/schedules/{name}/replace" (name: SCHEDULE) body(ReplaceSchedule) => ObservedSchedule [200 "Done"];
    /// Stops a schedule from taking and deleting snapshots
    suspend_schedule: Operator POST "/v1/schedules/{name}/suspend" (name: SCHEDULE) body(SwitchSchedule) => ObservedSchedule [200 "Done"];
    /// Lets a suspended schedule run again
    resume_schedule: Operator POST "/v1/schedules/{name}/resume" (name: SCHEDULE) body(SwitchSchedule) => ObservedSchedule [200 "Done"];

    /// The repositories that backups are kept in
    list_repositories: Viewer GET "/v1/repositories" => RepositoryList [200 "OK"];
    /// Adds a repository, and initializes it if there is none at its URL
    create_repository: Admin POST "/v1/repositories" body(CreateRepository)
        => RepositoryOpened [201 "Created"] or [409 "It can't be opened, or the cluster is below level 3"];
    /// Changes the given settings of a repository, such as its credentials
    change_repository: Admin POST "/v1/repositories/{name}/settings" (name: REPOSITORY) body(ChangeRepository) => RepositoryOpened [200 "Done"];
    /// Removes a repository from the cluster; its backups stay where they are
    delete_repository: Admin DELETE "/v1/repositories/{name}" (name: REPOSITORY) query(ReasonQuery) => RepositoryDeleted [200 "Done"];
    /// Verifies a repository
    check_repository: Operator POST "/v1/repositories/{name}/check" (name: REPOSITORY) body(CheckRepository) => ObservedJob [202 "The job"];
    /// Deletes the packs that no backup uses
    prune_repository: Operator POST "/v1/repositories/{name}/prune" (name: REPOSITORY) body(PruneRepository) => ObservedJob [202 "The job"];
    /// Makes this cluster the writer of a backup set; its earlier writer stops
    take_over_set: Admin POST "/v1/repositories/{name}/take-over" (name: REPOSITORY) body(TakeOverSet) => ObservedJob [202 "The job"];
    /// The writer of a backup set
    get_backup_set: Viewer GET "/v1/repositories/{name}/set" (name: REPOSITORY) query(BackupSetQuery)
        => BackupSet [200 "OK"] or [409 "The repository can't be read"];
    /// Stores one part of a later backup's files in the repository, encrypted
    /// Files that no backup has used are deleted after a week.
    stage_files: Admin POST "/v1/repositories/{name}/files" (name: REPOSITORY) body(StageFiles) => StagedFiles [200 "Done"];
    /// One part of a backup's files
    get_backup_files: Admin GET "/v1/repositories/{name}/files" (name: REPOSITORY) query(FilesQuery)
        => FilesPart [200 "OK"] or [409 "The files can't be read"];
    /// The backup that a restore of one volume would use
    choose_backup: Viewer GET "/v1/repositories/{name}/choice" (name: REPOSITORY) query(ChooseBackupQuery)
        => ChosenBackup [200 "OK"] or [409 "The repository can't be listed, or the volume's name is ambiguous"];
    /// A range of one volume in a backup; only the chunks that hold it are downloaded
    get_backup_data: Admin GET "/v1/repositories/{name}/data" (name: REPOSITORY) query(BackupDataQuery)
        => VolumeData [200 "OK"] or [409 "The range can't be read", 503 "The backup is still being opened, or the store does not answer"];
    /// Restores volumes from a backup
    restore_backup: Admin POST "/v1/repositories/{name}/restore" (name: REPOSITORY) body(RestoreBackup)
        => BackupRestoreBegun [202 "Started; the job shows the progress"] or [404 "No such repository, or no backup is eligible"];
    /// Plans a restore of some volumes or of all, and changes nothing
    plan_restore: Admin POST "/v1/repositories/{name}/restore-plan" (name: REPOSITORY) body(PlanRestore)
        => RestorePlan [200 "OK"] or [404 "No such repository, or no backup is eligible"];
    /// The backups in the repositories, oldest first
    list_backups: Viewer GET "/v1/backups" query(BackupsQuery)
        => BackupList [200 "OK"] or [404 "No such repository", 409 "The named repository can't be listed"];
    /// Backs up one volume, or several at one point in time
    create_backup: Operator POST "/v1/backups" body(CreateBackup) => ObservedJob [202 "The job"] or [404 "No such volume or repository"];
    /// One backup
    get_backup: Viewer GET "/v1/backups/{id}" (id: BACKUP) query(BackupQuery) => Backup [200 "OK"] or [409 "A repository can't be listed"];
    /// Deletes a backup; a prune frees its space
    delete_backup: Admin DELETE "/v1/backups/{id}" (id: BACKUP) query(BackupQuery) => ObservedJob [202 "The job"];
    /// Deletes one volume from a backup that is in no set; the backup goes with its last volume
    delete_backup_volume: Admin DELETE "/v1/backups/{id}/volumes/{volume}" (id: BACKUP, volume: VOLUME) query(BackupQuery)
        => ObservedJob [202 "The job"];

    /// The clusters that this one is paired with
    list_peers: Viewer GET "/v1/peers" => PeerList [200 "OK"];
    /// Issues a token with which one other cluster can pair with this one, within an hour
    /// Each request issues a new token, whatever its request ID.
    create_peer_token: Admin POST "/v1/peertokens" body(CreatePeerToken) => PeerTokenCreated [201 "Created"];
    /// Pairs with the cluster that has issued a token
    create_peer: Admin POST "/v1/peers" body(CreatePeer) => Peer [201 "Created"] or [409 "The other cluster can't be reached, or refuses"];
    /// Changes the given settings of a peer
    change_peer: Admin POST "/v1/peers/{name}/settings" (name: PEER) body(ChangePeer) => Peer [200 "Done"];
    /// Removes a peer; volumes and points stay
    delete_peer: Admin DELETE "/v1/peers/{name}" (name: PEER) query(ReasonQuery) => PeerDeleted [200 "Done"];
    /// The groups of volumes that are copied to or from peers
    list_protections: Viewer GET "/v1/protections" => ProtectionList [200 "OK"];
    /// Begins to copy a group of volumes to a peer
    create_protection: Admin POST "/v1/protections" body(CreateProtection) => Protection [201 "Created"] or [404 "No such peer or volume"];
    /// One protection
    get_protection: Viewer GET "/v1/protections/{name}" (name: PROTECTION) => Protection [200 "OK"];
    /// Changes the given settings of a protection, at its source
    change_protection: Admin POST "/v1/protections/{name}/settings" (name: PROTECTION) body(ChangeProtection) => Protection [200 "Done"];
    /// Ends a protection at this end; its volumes stay
    delete_protection: Admin DELETE "/v1/protections/{name}" (name: PROTECTION) query(DeleteProtectionQuery) => ProtectionDeleted [200 "Done"];
    /// Cuts a point now, at the source
    sync_protection: Operator POST "/v1/protections/{name}/sync" (name: PROTECTION) body(ProtectionRequest) => SyncBegun [202 "Started"];
    /// Stops new points, transfers and deletions by the keep rules, at both ends
    suspend_protection: Admin POST "/v1/protections/{name}/suspend" (name: PROTECTION) body(ProtectionRequest) => Protection [200 "Done"];
    /// Resumes a protection that was suspended at this end
    resume_protection: Admin POST "/v1/protections/{name}/resume" (name: PROTECTION) body(ProtectionRequest) => Protection [200 "Done"];
    /// Makes this cluster the source without the peer's help; writes after the point are lost here
    fail_over_protection: Admin POST "/v1/protections/{name}/failover" (name: PROTECTION) body(FailOverProtection)
        => RoleChange [200 "Started, or a dry run"];
    /// Swaps the roles without loss
    relocate_protection: Admin POST "/v1/protections/{name}/relocate" (name: PROTECTION) body(RelocateProtection) => Protection [202 "Started"];
    /// At the source: closes the volumes and sends a last point. The roles swap when either end asks to relocate, which can also cancel this
    demote_protection: Admin POST "/v1/protections/{name}/demote" (name: PROTECTION) body(DemoteProtection) => Protection [202 "Started, or this end is no source"];
    /// Makes this cluster follow a peer that has failed over; writes that only it has are kept as a snapshot
    reverse_protection: Admin POST "/v1/protections/{name}/reverse" (name: PROTECTION) body(ReverseProtection)
        => RoleChange [200 "Started, or a dry run"];
    /// Confirms this end's role after a forced generation or a restore of kvdb, if the peer can't
    confirm_protection: Admin POST "/v1/protections/{name}/confirm" (name: PROTECTION) body(ProtectionRequest) => Protection [200 "Done"];
    /// Compares the next part of a point at both ends, by content
    verify_protection: Operator POST "/v1/protections/{name}/verify" (name: PROTECTION) body(VerifyProtection) => VerifiedPart [200 "OK"];

    /// For a cluster with a peer token: pairs with this one
    /// The messages of the routes under `/v1/peering` are described in decision 74.
    peering_pair: Peer POST "/v1/peering/pair" body(Object) => Object [200 "Paired"];
    /// For a peer: this end's state of the shared protections, once it has changed or a few seconds have passed
    peering_state: Peer POST "/v1/peering/state" body(Object) => Object [200 "OK"];
    /// For a peer: the volumes of a point, which is kept from then on until another is asked for
    peering_point: Peer POST "/v1/peering/point" body(Object) => Object [200 "OK"] or [404 "No such point"];
    /// For a peer: one volume of a point, or its changes since an older point, as a difference stream
    peering_data: Peer POST "/v1/peering/data" body(Object) => DifferenceStream [200 "The stream"] or [404 "No such point", 412 "The base is gone"];
    /// For a peer: hashes of a part of one volume of a point
    peering_digests: Peer POST "/v1/peering/digests" body(Object) => Object [200 "OK"] or [404 "No such point"];
    /// For a peer: a part of its answer to a request that this node has sent with its state
    peering_answer: Peer POST "/v1/peering/answer" body(Object) => Object [200 "OK"] or [404 "No such request"];

    /// The settings of the whole cluster
    get_settings: Viewer GET "/v1/settings" => ClusterSettings [200 "OK"];
    /// Changes the settings of the whole cluster
    change_settings: Admin POST "/v1/settings" body(ChangeSettings) => ClusterSettings [200 "The new settings"];
    /// The provisioned, used and free space of each site, and its growth
    get_capacity: Viewer GET "/v1/capacity" query(CapacityQuery) => CapacityList [200 "OK"];
    /// The nodes in maintenance
    list_maintenance: Viewer GET "/v1/maintenance" => MaintenanceList [200 "OK"];
    /// Begins, extends or ends a maintenance
    /// Primaries move away, and the nodes are not rebuilt until it expires.
    change_maintenance: Operator POST "/v1/maintenance" body(ChangeMaintenance)
        => MaintenanceList [200 "All nodes in maintenance"] or [404 "No such node or machine"];
    /// Acknowledges lost writes, so that the verdict can be OK again
    acknowledge_losses: Operator POST "/v1/losses/acknowledge" body(AcknowledgeLosses)
        => AcknowledgedLosses [200 "OK"] or [404 "No such volume", 409 "The cluster is below level 4"];
    /// Begins a job that evens out how full the disks of each site are
    rebalance: Admin POST "/v1/rebalance" body(BeginRebalance)
        => Rebalance [200 "The planned moves"] or [409 "Another job is moving replicas, or the cluster is below level 3"];

    /// The running jobs, and the last ones that ended
    list_jobs: Viewer GET "/v1/jobs" => JobList [200 "OK"] or [409 "The cluster is below level 3"];
    /// One job
    get_job: Viewer GET "/v1/jobs/{id}" (id: JOB)
        => ObservedJob [200 "OK"] or [409 "The cluster is below level 3", 503 "This node does not know the job, and reaches no majority"];
    /// Cancels a job; it then undoes its unfinished work
    cancel_job: Admin POST "/v1/jobs/{id}/cancel" (id: JOB) body(CancelJob)
        => ObservedJob [202 "The job is being cancelled, or was already"] or [409 "The job has succeeded or failed, or the cluster is below level 3"];

    /// All nodes
    list_nodes: Viewer GET "/v1/nodes" => NodeList [200 "OK"];
    /// The answering node's own state
    get_own_node: Viewer GET "/v1/node" => NodeRuntime [200 "OK"];
    /// For a readiness probe: succeeds once the cluster has registered this node's start
    get_readiness: Viewer GET "/v1/node/ready" => NodeMembership [200 "It has"] or [503 "It has not, or the node was removed"];
    /// For a machine with a join token: adds it as a node, and signs its certificate
    /// The header `isthmus-request-id` is ignored.
    join_cluster: Peer POST "/v1/join" body(JoinCluster) => Joined [200 "Joined, or a dry run"];
    /// Puts a node into maintenance for an hour, if stopping it would leave kvdb's majority and an in-sync replica of each volume
    /// Two nodes that ask at once never get permits that conflict. A repeat extends the permit.
    request_stop_permit: Operator POST "/v1/nodes/{name}/stoppermit" (name: NODE) body(RequestStopPermit)
        => StopPermit [200 "The decision"] or [409 "The cluster is below level 4"];
    /// Ends a node's stop permit, if it has one; any other maintenance stays
    end_stop_permit: Operator DELETE "/v1/nodes/{name}/stoppermit" (name: NODE) query(ReasonQuery) => StopPermit [200 "Done"];
    /// Removes a node that holds no replicas
    remove_node: Admin DELETE "/v1/nodes/{name}" (name: NODE) query(ReasonQuery) => NodeRemoved [200 "Done"];
    /// Sets and removes the labels of a node, which disk selectors match
    label_node: Operator POST "/v1/nodes/{name}/labels" (name: NODE) body(LabelNode) => Node [200 "Done"];
    /// Marks a node as off when the cluster can't prove that it is
    fence_node: Admin POST "/v1/nodes/{name}/fence" (name: NODE) body(FenceNode)
        => NodeFenced [200 "The node is marked as off"] or [409 "The node answers, or the confirmation is missing"];
    /// Moves all replicas off a node
    /// This begins or joins a job. Below level 3, it takes the next steps; repeat it until no move is left.
    /// The header `isthmus-request-id` is ignored.
    evacuate_node: Admin POST "/v1/nodes/{name}/evacuate" (name: NODE) body(EvacuateNode)
        => Evacuation [200 "The replicas that the node still had, and the progress of each move"] or [409 "The cluster is at level 1, or the node's job was just cancelled"];
    /// A node's configuration, recent log, metrics and machine, for a support bundle
    get_diagnostics: Operator GET "/v1/nodes/{name}/diagnostics" (name: NODE)
        => Diagnostics [200 "OK"] or [503 "This node can't reach that node; try another"];
    /// The progress of an upgrade: each node's version, and what blocks the upgrade
    get_upgrade: Viewer GET "/v1/upgrade" => Upgrade [200 "OK"];
    /// Raises the cluster's level; after this, no node can be downgraded
    finish_upgrade: Admin POST "/v1/upgrade/finish" body(FinishUpgrade) => Upgrade [200 "The level was raised, or had already been reached"]
        or [409 "A node does not support the next level, or does not answer; the error names it"];
    /// A snapshot of kvdb's catalog
    get_kvdb_snapshot: Admin GET "/v1/kvdb/snapshot"
        => KvdbSnapshot [200 "OK"] or [409 "The catalog is too large", 503 "This node has no kvdb data yet"];
    /// Recovers from this node after kvdb has permanently lost its majority: the node restarts in a new generation of the cluster
    /// The header `isthmus-request-id` is ignored.
    recover_kvdb: Admin POST "/v1/kvdb/recover" body(RecoverKvdb)
        => Recovery [202 "Started", 200 "A dry run"] or [503 "This node can't do it; try another"];

    /// The caller's name and role
    whoami: Viewer GET "/v1/whoami" => Identity [200 "OK"];
    /// Where each node serves HTTPS
    list_api_endpoints: Viewer GET "/v1/endpoints" => ApiEndpointList [200 "OK"];
    /// The certificates of the cluster's authority; during a rotation, of both
    get_authority: Anyone GET "/ca.pem" => String [200 "The certificates, as PEM"] or [503 "This node can't read its authority's file"];
    /// All tokens and client certificates
    list_credentials: Admin GET "/v1/credentials" => CredentialList [200 "OK"];
    /// Registers a token or client certificate by its digest
    create_credential: Admin POST "/v1/credentials" body(CreateCredential)
        => Credential [201 "Registered"] or [409 "Refused, for example because the cluster is still at level 1"];
    /// Revokes a holder's credentials
    revoke_credentials: Admin DELETE "/v1/credentials/{name}" (name: CREDENTIAL) query(RevokeQuery) => CredentialList [200 "The revoked credentials"];
    /// Signs a client certificate; it allows nothing until it is registered with `POST /v1/credentials`
    /// This changes nothing in the cluster, so the header `isthmus-request-id` is ignored.
    sign_certificate: Admin POST "/v1/credentials/{name}/certificate" (name: CREDENTIAL) body(SignCertificate)
        => SignedCertificate [200 "Signed"] or [409 "No node that answers has the authority's key"];
    /// The certificates of nodes, authorities and clients, and the latest rotation
    list_certificates: Viewer GET "/v1/certificates" => CertificateList [200 "OK"];
    /// Starts to replace the certificate authority
    rotate_authority: Admin POST "/v1/authority/rotate" body(RotateAuthority) => Rotation [200 "The rotation's state"];
    /// Ends the rotation's pause
    continue_rotation: Admin POST "/v1/authority/continue" body(SteerRotation) => Rotation [200 "The rotation's state"];
    /// Cancels the rotation; possible until its pause ends
    cancel_rotation: Admin POST "/v1/authority/cancel" body(SteerRotation) => Rotation [200 "The rotation's state"];

    /// For kubectl: the node's version
    kubectl_version: Viewer GET "/version" => Object [200 "OK"];
    /// For kubectl: the two kinds' schemas, as JSON or protocol buffers
    kubectl_openapi: Viewer GET "/openapi/v2" => Object [200 "OK"];
    /// For kubectl: the core group, which is empty
    kubectl_core: Viewer GET "/api" => Object [200 "OK"];
    /// For kubectl: the API groups
    kubectl_groups: Viewer GET "/apis" => Object [200 "OK"];
    /// For kubectl: the group's versions
    kubectl_group: Viewer GET "/apis/stork.libopenstorage.org" => Object [200 "OK"];
    /// For kubectl: the group's kinds
    kubectl_kinds: Viewer GET "/apis/stork.libopenstorage.org/v1alpha1" => Object [200 "OK"];
    /// For kubectl: lists or watches the ClusterDomainsStatus
    kubectl_list_domains: Viewer GET "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainsstatuses" query(KubernetesListQuery)
        => Object [200 "A list, a Table if the client accepts one, or a stream of watch events"];
    /// For kubectl: the ClusterDomainsStatus, which has the cluster's name
    kubectl_get_domains: Viewer GET "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainsstatuses/{name}" (name: OBJECT)
        => KubernetesClusterDomainsStatus [200 "The object, or a Table if the client accepts one"];
    /// For kubectl: lists or watches the ClusterDomainUpdates
    kubectl_list_updates: Viewer GET "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates" query(KubernetesListQuery)
        => Object [200 "A list, a Table if the client accepts one, or a stream of watch events"];
    /// For kubectl: activates or deactivates a domain; never accepts data loss
    kubectl_create_update: Operator POST "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates"
        query(KubernetesChangeQuery) body(KubernetesClusterDomainUpdate)
        => KubernetesClusterDomainUpdate [201 "Started", 200 "With generateName: an earlier update does or did the same"];
    /// For kubectl: one ClusterDomainUpdate
    kubectl_get_update: Viewer GET "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates/{name}" (name: OBJECT)
        => KubernetesClusterDomainUpdate [200 "The object, or a Table if the client accepts one"];
    /// For kubectl apply: accepts a patch that leaves the update as it is; a server-side apply creates a missing one
    kubectl_patch_update: Operator PATCH "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates/{name}" (name: OBJECT)
        query(KubernetesChangeQuery) body(KubernetesClusterDomainUpdate) => KubernetesClusterDomainUpdate [200 "Unchanged", 201 "Started"];
    /// For kubectl: says why an update can't be deleted
    kubectl_delete_update: Operator DELETE "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates/{name}" (name: OBJECT) => Object [];
}
