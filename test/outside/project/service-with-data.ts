// A service for the tests that follow docs/backup.md. Ada spends units and Eve is blocked, and the tests watch which
// of these survive each step.

import assert from "node:assert/strict";
import { ADMIN_TOKEN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import type { Terminal } from "tidegate-test-support/terminal";

export const STORE = "store: redis://127.0.0.1:6379\n";
/** The terminal replaces the value of an option only if it is in quotes. */
export const REDIS = "redis-server --port '6379' --appendonly yes";
export const LIMIT = 100_000;

/** Controls a service in a terminal. Ada spends units, and Eve gets blocked. */
export function serviceIn(terminal: Terminal) {
  const call = async (name: string, body: object) => {
    const json = JSON.stringify({ policy: "api", key: "ada", ...body });
    return JSON.parse(
      await terminal.run(
        `curl -s localhost:8080/v1/${name} -H content-type:application/json -d '${json}'`,
      ),
    );
  };
  const admin = (path: string) =>
    terminal.run(`curl -fs localhost:8082/${path} -H "authorization: Bearer ${ADMIN_TOKEN}"`);

  return {
    /** Returns a function that reads the service's log. */
    async start(code = "tidegate serve") {
      // `stop` reads the process id from the file `pid`. 8082 is the admin port.
      const log = await terminal.start(`${code.trim()} & echo $! > pid`, "8082");
      await eventually(() => admin("readyz"));
      return log;
    },
    /** Waits for the exit: `kill -0` succeeds as long as the process exists. */
    stop: () => terminal.run("kill $(cat pid); while kill -0 $(cat pid); do sleep 0.05; done"),
    spend: (cost: number) => call("check", { cost }),
    expectSpent: (units: number) =>
      eventually(async () => assert.equal((await call("peek", {})).remaining, LIMIT - units)),
    blockEve: () => terminal.run("tidegate block api eve --reason abuse"),
    expectEveBlocked: () =>
      eventually(async () => assert.equal((await call("peek", { key: "eve" })).allowed, false)),
    expectNoLossReported: async () =>
      assert.match(await admin("metrics"), /data_loss_timestamp_seconds 0$/m),
    expectLossReported: () =>
      eventually(
        async () => {
          assert.match(await admin("metrics"), /data_loss_timestamp_seconds \d{10}$/m);
          assert.match(await admin("admin/v1/history"), /"loss".*counts were lost: [^"]*restored/);
        },
        90_000,
        250,
      ),
  };
}
