// The pool of node-postgres with its defaults. The argument and the output are those of clients.py.
import { setTimeout } from "node:timers/promises";
import pg from "pg";

const INSERT = "insert into kept_requests (n) select 1 from pg_sleep(0.1)";

async function work(driver, worker, pool) {
  for (;;) {
    const sent_s = Date.now() / 1000;
    const error = await pool.query(INSERT).then(() => null, String);
    console.log(JSON.stringify({ driver, worker, sent_s, ended_s: Date.now() / 1000, error }));
    await setTimeout(Math.random() * 100);
  }
}

for (const { driver, url, workers } of JSON.parse(process.argv[2])) {
  const pool = new pg.Pool({ connectionString: url });
  // Without this listener, the loss of an idle connection ends the process.
  pool.on("error", () => {});
  for (let worker = 0; worker < workers; worker++) work(driver, worker, pool);
}
