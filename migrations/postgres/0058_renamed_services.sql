-- The subject under which members reported an event, if its service has been renamed since.
ALTER TABLE events ADD COLUMN reported_as TEXT;
-- The digest of the configuration whose service names the history has; empty before the first status.
ALTER TABLE clusters ADD COLUMN named_by TEXT NOT NULL DEFAULT '';
