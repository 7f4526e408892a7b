// A URL that asks for TLS gets at least that, or is rejected.

import assert from "node:assert/strict";
import { test } from "vitest";
import { translateSystemRoots } from "../../src/options/tls-parameters.ts";
import { postgresStore } from "../../src/postgres.ts";

const URL = "postgres://user:secret@db.example/shop";

test.for([
  "ssl-mode=REQUIRED",
  "sslMode=verify-full",
  "sslaccept=strict",
  "tls=true",
  "requiressl=1",
  "ssl=require",
  "channel_binding=require",
  "sslmode=no-verify&channel_binding=require",
  "sslmode=disable&ssl=true",
  "sslmode=no-verify&sslaccept=strict",
  "uselibpqcompat=true&sslmode=require&sslaccept=strict",
])("PostgreSQL rejects %s, which pg would ignore", (query) => {
  const url = `${URL}?${query}`;
  for (const options of [{ url }, { config: { connectionString: url } }]) {
    assert.throws(() => postgresStore(options), /asks for TLS .* sslmode=verify-full/);
  }
});

test.for([
  "sslmode=verify-full&sslrootcert=ca.pem",
  "sslmode=require&channel_binding=require",
  "sslmode=require&sslaccept=strict",
  "sslrootcert=system&channel_binding=require",
  "sslmode=no-verify",
  "sslmode=disable",
  "ssl=true",
  "ssl=no-verify",
  "tls=false",
])("PostgreSQL accepts %s", (query) => {
  assert.doesNotThrow(() => postgresStore({ url: `${URL}?${query}` }));
});

test.for([
  ["sslrootcert=system", "sslmode=verify-full"],
  ["sslmode=require&sslrootcert=system&options=-c%20a", "options=-c%20a&sslmode=verify-full"],
  ["sslmode=require&sslrootcert=system.pem", "sslmode=require&sslrootcert=system.pem"],
])("pg receives %s as %s", ([written, received]) => {
  assert.equal(translateSystemRoots(`${URL}?${written}`), `${URL}?${received}`);
});
