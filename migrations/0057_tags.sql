-- The tags of a cluster, separated by commas. Those of services are in cluster.conf.
ALTER TABLE clusters ADD COLUMN tags TEXT NOT NULL DEFAULT '';

-- The account can view the cluster, and operate the services that have the tag.
CREATE TABLE tag_grants (
    user_id    INTEGER NOT NULL REFERENCES users (id) ON DELETE CASCADE,
    cluster_id INTEGER NOT NULL REFERENCES clusters (id) ON DELETE CASCADE,
    tag        TEXT NOT NULL,
    PRIMARY KEY (user_id, cluster_id, tag)
) STRICT;
