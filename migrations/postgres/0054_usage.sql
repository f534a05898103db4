-- The use of each node during the last day: the means of five minutes from at. Shares are in thousandths, rates in
-- bytes per second.
CREATE TABLE node_usage (
    node_id            BIGINT NOT NULL REFERENCES nodes (id) ON DELETE CASCADE,
    at                 BIGINT NOT NULL,
    processor_permille BIGINT NOT NULL,
    memory_permille    BIGINT NOT NULL,
    disk_permille      BIGINT NOT NULL,
    read_rate          BIGINT NOT NULL,
    write_rate         BIGINT NOT NULL,
    receive_rate       BIGINT NOT NULL,
    send_rate          BIGINT NOT NULL,
    PRIMARY KEY (node_id, at)
);
