-- One task can test the fencing of several nodes.
CREATE TABLE proofs_of_nodes (
    task_id      TEXT NOT NULL REFERENCES tasks (id) ON DELETE CASCADE,
    cluster_id   INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    node         TEXT NOT NULL,
    user_name    TEXT NOT NULL,
    methods      TEXT NOT NULL,
    standby      INTEGER NOT NULL,
    boot_before  TEXT NOT NULL,
    fenced_before TEXT,
    asked_at     INTEGER NOT NULL,
    lost_at      INTEGER,
    method       TEXT,
    fencer       TEXT,
    answer       TEXT NOT NULL,
    fenced_at    INTEGER,
    boot_after   TEXT,
    back_at      INTEGER,
    verdict      TEXT NOT NULL CHECK (verdict IN ('under-way', 'proven', 'disproved', 'failed')),
    PRIMARY KEY (task_id, node)
) STRICT;

INSERT INTO proofs_of_nodes SELECT * FROM fence_proofs;
DROP TABLE fence_proofs;
ALTER TABLE proofs_of_nodes RENAME TO fence_proofs;
