-- The news in a message, as JSON. It is not sent to a recipient who has got that news from another luci.
ALTER TABLE notices ADD COLUMN topics TEXT NOT NULL DEFAULT '[]';
ALTER TABLE notices ADD COLUMN sent_by_other BOOLEAN NOT NULL DEFAULT FALSE;
-- When the problem began.
ALTER TABLE reported_problems ADD COLUMN since_at BIGINT NOT NULL DEFAULT 0;
