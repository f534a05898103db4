-- The news in a message, as JSON. It is not sent to a recipient who has got that news from another luci.
ALTER TABLE notices ADD COLUMN topics TEXT NOT NULL DEFAULT '[]';
ALTER TABLE notices ADD COLUMN sent_by_other INTEGER NOT NULL DEFAULT 0;
-- When the problem began.
ALTER TABLE reported_problems ADD COLUMN since_at INTEGER NOT NULL DEFAULT 0;
