// The fault suite on SQLite.

import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { sqliteStore } from "tidegate/sqlite";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { COUNTS_FILE } from "../../../packages/tidegate/src/stores/sql/sqlite-files.ts";
import { faultSuite } from "./suite.ts";

const NOBODY_UID = 65_534;
/** The byte in the header of a database that names the version for writers. It is 2 in WAL mode. */
const WRITE_VERSION_OFFSET = 18;

function start() {
  const parent = temporaryFolder("sqlite");
  const directory = join(parent, "limits");
  const file = join(directory, COUNTS_FILE);

  /** Runs SQL on another connection. Returns a function that closes it. */
  function begin(sql: string): () => void {
    mkdirSync(directory, { recursive: true });
    const database = new DatabaseSync(file);
    database.exec(sql);
    return () => database.close();
  }

  const query = (sql: string) => begin(sql)();
  return { parent, file, begin, query, createStore: () => sqliteStore({ directory }) };
}

faultSuite(
  "SQLite",
  start,
  {
    down({ parent }) {
      rmSync(parent, { recursive: true });
      writeFileSync(parent, "");
      return { reason: /ENOTDIR.*choose another directory/, repair: () => rmSync(parent) };
    },
    password: "no password",
    permission({ parent }) {
      const user = process.geteuid!();
      chmodSync(parent, 0o555);
      // Root may write anywhere.
      if (user === 0) process.seteuid!(NOBODY_UID);
      function repair() {
        process.seteuid!(user);
        chmodSync(parent, 0o700);
      }
      return { reason: /EACCES.*let this process write/, repair };
    },
    readOnly({ file, query }) {
      query("PRAGMA journal_mode = WAL");
      // SQLite only reads a file whose header names a later version for writers.
      const setVersion = (version: number) =>
        writeFileSync(
          file,
          readFileSync(file).fill(version, WRITE_VERSION_OFFSET, WRITE_VERSION_OFFSET + 1),
        );
      setVersion(3);
      return { reason: /readonly.*let this process write/, repair: () => setVersion(2) };
    },
    full: {
      file: "packages/tidegate/test/sqlite.faults.test.ts",
      test: "a full disk fails calls",
    },
    restart: "no server",
    // A stopped process keeps the lock of the file in this way.
    frozen: ({ begin }) => ({ reason: /no answer|lock/, repair: begin("BEGIN IMMEDIATE") }),
    moved: "no server",
    demoted: "no server",
    slowStart: ({ begin }) => begin("BEGIN EXCLUSIVE"),
    idleClosed: "no server",
    busyStart: "no server",
    paused: "no server",
    lostAnswer: "no server",
    slow: "a slow disk blocks the process",
    flood() {},
    hotKey() {},
    withinLimit() {},
    // Another connection keeps committing, and takes the lock again at once.
    locked({ file }) {
      const writer = new DatabaseSync(file);
      writer.exec("PRAGMA synchronous = OFF; CREATE TABLE writes (n); BEGIN IMMEDIATE");
      let cancel: () => void;
      const write = () => {
        writer.exec("INSERT INTO writes VALUES (1); COMMIT; BEGIN IMMEDIATE");
        cancel = systemTimer.after(5, write);
      };
      write();
      return () => {
        cancel();
        writer.close();
      };
    },
    stuck: "it locks all keys: see frozen",
    emptied:
      ({ query }) =>
      async () =>
        query("DROP TABLE tidegate_counts"),
    snapshot({ file }) {
      copyFileSync(file, `${file}.backup`);
      return async () => renameSync(`${file}.backup`, file);
    },
    volatile: "no such setting",
    evicts: "never evicts",
    otherVersion: ({ query }) =>
      query("UPDATE tidegate_counts SET state = '[99,[],[]]' WHERE name = 'k:api:k'"),
    damaged: ({ query }) =>
      query("UPDATE tidegate_counts SET state = 'damaged' WHERE name = 'k:api:k'"),
    idle:
      ({ file }) =>
      () =>
        statSync(`${file}-wal`, { throwIfNoEntry: false })?.mtimeMs,
    // The last connection deletes the log.
    reopened:
      ({ file }) =>
      () =>
        Number(existsSync(`${file}-wal`)),
  },
  ["long"],
);
