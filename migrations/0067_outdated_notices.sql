-- The message was dropped, because what it reports had ended before it could be delivered.
ALTER TABLE notices ADD COLUMN is_outdated INTEGER NOT NULL DEFAULT 0;
