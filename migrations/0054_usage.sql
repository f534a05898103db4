-- The use of each node during the last day: the means of five minutes from at. Shares are in thousandths, rates in
-- bytes per second.
CREATE TABLE node_usage (
    node_id            INTEGER NOT NULL REFERENCES nodes (id) ON DELETE CASCADE,
    at                 INTEGER NOT NULL,
    processor_permille INTEGER NOT NULL,
    memory_permille    INTEGER NOT NULL,
    disk_permille      INTEGER NOT NULL,
    read_rate          INTEGER NOT NULL,
    write_rate         INTEGER NOT NULL,
    receive_rate       INTEGER NOT NULL,
    send_rate          INTEGER NOT NULL,
    PRIMARY KEY (node_id, at)
) STRICT;
