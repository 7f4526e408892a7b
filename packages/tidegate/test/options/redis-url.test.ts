// parseRedisUrl() reads the address of one Redis server, a Unix socket, a Cluster or Sentinels. Such a URL often
// contains a password, so no error may repeat it, and redactUrl() hides it even in a URL that cannot be parsed.

import assert from "node:assert/strict";
import { parseRedisUrl, redactUrl } from "tidegate/internal/options";
import { redisStore } from "tidegate/redis";
import { test } from "vitest";

/** The result for "redis://localhost". */
const DEFAULTS = {
  kind: "single",
  tls: false,
  username: undefined,
  password: undefined,
  nodes: [{ host: "localhost", port: 6379 }],
  path: undefined,
  database: 0,
  family: 0,
  masterName: undefined,
  sentinelUsername: undefined,
  sentinelPassword: undefined,
};

test("parses addresses of one server, a Cluster and Sentinels", () => {
  const table: [url: string, differences: object][] = [
    // Host, port, database and TLS.
    ["redis://localhost", {}],
    ["redis://localhost:6380/2", { nodes: [{ host: "localhost", port: 6380 }], database: 2 }],
    ["redis://localhost/", {}],
    ["redis://[::1]:7000", { nodes: [{ host: "::1", port: 7000 }] }],
    ["rediss://localhost", { tls: true }],
    // Credentials, with and without percent-encoding.
    ["redis://:s3cret@localhost", { password: "s3cret" }],
    ["redis://me:p%40ss%3A%25@localhost", { username: "me", password: "p@ss:%" }],
    ["redis://me:p@ss@localhost", { username: "me", password: "p@ss" }],
    ["redis://me@localhost", { username: "me" }],
    // Valkey's schemes.
    ["valkey://localhost", {}],
    ["valkeys://localhost", { tls: true }],
    // Parameters.
    ["redis://localhost?db=2", { database: 2 }],
    ["redis://localhost/?db=2&family=6", { database: 2, family: 6 }],
    // Unix sockets.
    ["unix:///run/redis.sock", { kind: "socket", nodes: [], path: "/run/redis.sock" }],
    [
      "redis+unix://:x@/run/my%20redis.sock?db=3",
      { kind: "socket", nodes: [], path: "/run/my redis.sock", password: "x", database: 3 },
    ],
    // Several nodes. The default port of a Sentinel is 26379, and its path names the master.
    [
      "redis+cluster://a:7000,b:7001",
      {
        kind: "cluster",
        nodes: [
          { host: "a", port: 7000 },
          { host: "b", port: 7001 },
        ],
      },
    ],
    [
      "rediss+sentinel://:x@a,b:26380/main/3",
      {
        kind: "sentinel",
        tls: true,
        password: "x",
        nodes: [
          { host: "a", port: 26379 },
          { host: "b", port: 26380 },
        ],
        masterName: "main",
        database: 3,
      },
    ],
    [
      "valkey+sentinel://:x@a/main?sentinelUsername=me&sentinelPassword=p%40ss+%26",
      {
        kind: "sentinel",
        password: "x",
        nodes: [{ host: "a", port: 26379 }],
        masterName: "main",
        sentinelUsername: "me",
        sentinelPassword: "p@ss+&",
      },
    ],
  ];

  for (const [url, differences] of table) {
    assert.deepEqual(parseRedisUrl(url), { ...DEFAULTS, ...differences }, url);
  }
});

test("rejects invalid addresses without showing a password", () => {
  const invalidUrls = [
    // A wrong scheme, no host, or stray white space.
    "",
    "localhost:6379",
    "http://localhost",
    "redis://",
    "redis://:s3cret@",
    "redis://:s3cret",
    "REDIS://:s3cret@host",
    "redis:/:s3cret@host",
    "redis2://:s3cret@host",
    " redis://:s3cret@host:x",
    "redis://:s3cret\n@host",
    // Wrong ports, and several hosts for one server.
    "redis://:s3cret@host:port",
    "redis://:s3cret@host:0",
    "redis://:s3cret@host:70000",
    "redis://:s3cret@a,b",
    // A database that is wrong, or given twice.
    "redis://:s3cret@host/x",
    "redis://:s3cret@host/1/2",
    "redis://:s3cret@host?db=x",
    "redis://:s3cret@host/1?db=1",
    "redis://:s3cret@host?db=1&db=1",
    // Wrong or misplaced parameters.
    "redis://:s3cret@host?family=5",
    "redis://host?password=s3cret",
    "redis://host?s3cret",
    "redis://host?sentinelPassword=s3cret",
    "redis+sentinel://host/main?sentinelPassword=s3cret%",
    "redis+cluster://:s3cret@a?db=1",
    // Wrong sockets.
    "unix://:s3cret@run/redis.sock",
    "unix://:s3cret@",
    "unix:///run/redis.sock?password=s3cret",
    "rediss+unix://:s3cret@/run/redis.sock",
    // A broken escape, a database in a Cluster, Sentinels without a master, and no text at all.
    "redis://:s3cret%zz@host",
    "redis+cluster://:s3cret@a/1",
    "redis+sentinel://:s3cret@a",
    undefined as never,
  ];

  for (const url of invalidUrls) {
    assert.throws(
      () => parseRedisUrl(url),
      (error: Error & { code?: string; field?: string }) => {
        assert.equal(error.code, "INVALID_OPTION", url);
        assert.equal(error.field, "url");
        assert.match(error.message, /^url must be /);
        assert.doesNotMatch(error.message, /s3cret/);
        return true;
      },
    );
  }
});

test("an address of PostgreSQL points to its store, without the password", () => {
  for (const url of ["postgres://ada:s3cret@host/shop", "postgresql://host/shop?password=s3cret"]) {
    assert.throws(
      () => redisStore({ url }),
      ({ message }: Error) => /"tidegate\/postgres"$/.test(message) && !message.includes("s3cret"),
    );
  }
});

test("redacts only the user, the password and the parameters", () => {
  const table: [url: string, redacted: string][] = [
    // Nothing to hide.
    ["memory", "memory"],
    ["redis://127.0.0.1:6379", "redis://127.0.0.1:6379"],
    ["redis://[::1]:6379/2", "redis://[::1]:6379/2"],
    ["redis+sentinel://a:26379,b:26379/main/1", "redis+sentinel://a:26379,b:26379/main/1"],
    // Credentials, also with characters that have a meaning in a URL.
    ["redis://:secret@host:6379", "redis://***@host:6379"],
    ["redis://user:secret@host:6379/0", "redis://***@host:6379/0"],
    ["rediss+cluster://user:secret@a:1,b:2", "rediss+cluster://***@a:1,b:2"],
    ["redis://user@host", "redis://***@host"],
    ["redis://user:se@cr:e/t@host", "redis://***@host"],
    ["redis://user:sec?ret#x@host", "redis://***@host"],
    // Mistyped schemes.
    ["REDIS://user:secret@host", "REDIS://***@host"],
    ["redis:/user:secret@host", "redis:/***@host"],
    ["redis:user:secret@host", "redis:***@host"],
    ["user:secret@host", "user:***@host"],
    // Other places where a password may end up.
    ["redis://host:6379?password=secret", "redis://host:6379?***"],
    ["redis://host:6379#secret", "redis://host:6379#***"],
    ["redis://host:secret", "redis://host:***"],
    ["redis://:secret", "redis://:***"],
    ["redis://:s3\ncret@host", "redis://***@host"],
  ];

  for (const [url, redacted] of table) assert.equal(redactUrl(url), redacted);
});
