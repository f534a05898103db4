-- A voter runs no services, so most requests to the nodes of a cluster leave it out.
ALTER TABLE nodes ADD COLUMN is_voter INTEGER NOT NULL DEFAULT 0;
