-- One row per drill. id is that of its task, which is deleted earlier. report is JSON.
CREATE TABLE drills (
    id         TEXT PRIMARY KEY,
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    user_name  TEXT NOT NULL,
    at         INTEGER NOT NULL,
    -- Set once, before luci causes the failure.
    caused_at  INTEGER,
    ended_at   INTEGER,
    result     TEXT NOT NULL,
    report     TEXT NOT NULL
) STRICT;

CREATE INDEX drills_by_time ON drills (cluster_id, at);
