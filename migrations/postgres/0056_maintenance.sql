-- When an administrator asked a running task to stop.
ALTER TABLE tasks ADD COLUMN stop_requested_at BIGINT;
-- What a step has recorded for its repetition and for later steps (JSON).
ALTER TABLE task_steps ADD COLUMN memo TEXT NOT NULL DEFAULT '';
