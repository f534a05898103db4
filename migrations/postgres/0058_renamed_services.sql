-- The subject under which members reported an event, if its service has been renamed since.
ALTER TABLE events ADD COLUMN reported_as TEXT;
