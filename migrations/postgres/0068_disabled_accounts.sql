-- A disabled account keeps its roles and tokens, but neither it nor its tokens are accepted.
ALTER TABLE users ADD COLUMN is_disabled BOOLEAN NOT NULL DEFAULT FALSE;
