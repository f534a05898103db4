-- Incidents with their phases (JSON), written when they happen. id and last_event are IDs of events; until_at is the
-- highest number while the incident lasts. A settled row never changes.
CREATE TABLE incidents (
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    id         INTEGER NOT NULL,
    last_event INTEGER NOT NULL,
    until_at   INTEGER NOT NULL,
    settled    INTEGER NOT NULL,
    data       TEXT NOT NULL,
    PRIMARY KEY (cluster_id, id)
) STRICT;
CREATE INDEX incidents_by_end ON incidents (cluster_id, until_at);
CREATE INDEX incidents_by_event ON incidents (cluster_id, last_event, id);
CREATE INDEX incidents_unsettled ON incidents (cluster_id) WHERE NOT settled;

-- How far the events of a cluster are recorded (JSON). Without a row, luci converts the cluster's whole history.
CREATE TABLE incident_progress (
    cluster_id INTEGER NOT NULL PRIMARY KEY REFERENCES clusters (id) ON DELETE CASCADE,
    data       TEXT NOT NULL
) STRICT;
