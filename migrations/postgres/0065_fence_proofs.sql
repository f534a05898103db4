-- One task can test the fencing of several nodes.
ALTER TABLE fence_proofs DROP CONSTRAINT fence_proofs_pkey, ADD PRIMARY KEY (task_id, node);
