-- One row per drill. id is that of its task, which is deleted earlier. report is JSON.
CREATE TABLE drills (
    id         TEXT COLLATE "C" PRIMARY KEY,
    cluster_id BIGINT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    user_name  TEXT NOT NULL,
    at         BIGINT NOT NULL,
    -- Set once, before luci causes the failure.
    caused_at  BIGINT,
    ended_at   BIGINT,
    result     TEXT NOT NULL,
    report     TEXT NOT NULL
);

CREATE INDEX drills_by_time ON drills (cluster_id, at);
