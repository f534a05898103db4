-- Incidents with their phases (JSON), written when they happen. id and last_event are IDs of events; until_at is the
-- highest number while the incident lasts. A settled row never changes.
CREATE TABLE incidents (
    cluster_id BIGINT NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    id         BIGINT NOT NULL,
    last_event BIGINT NOT NULL,
    until_at   BIGINT NOT NULL,
    settled    BOOLEAN NOT NULL,
    data       TEXT NOT NULL,
    PRIMARY KEY (cluster_id, id)
);
CREATE INDEX incidents_by_end ON incidents (cluster_id, until_at);
CREATE INDEX incidents_by_event ON incidents (cluster_id, last_event, id);
CREATE INDEX incidents_unsettled ON incidents (cluster_id) WHERE NOT settled;

-- How far the events of a cluster are recorded (JSON). Without a row, luci converts the cluster's whole history.
CREATE TABLE incident_progress (
    cluster_id BIGINT NOT NULL PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    data       TEXT NOT NULL
);
