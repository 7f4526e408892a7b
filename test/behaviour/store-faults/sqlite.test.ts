// Runs the faults of faults.ts on SQLite.
//
// SQLite has no server, so the faults come from the file system or from a second connection to the file. In the table
// below, a function causes its fault, a text says why the rule does not apply, and an object names a test elsewhere.
// Needs its own process: it replaces the timers.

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
/** The byte in the header of a database that names the version for writers. */
const WRITE_VERSION_OFFSET = 18;
const WAL_VERSION = 2;
const UNKNOWN_VERSION = 3;

/** Chooses a folder for the store, which does not exist yet. */
function createSite() {
  const parent = temporaryFolder("sqlite");
  const directory = join(parent, "limits");
  const file = join(directory, COUNTS_FILE);

  /** Runs SQL on another connection. Returns a function that closes it. */
  function runAndStayOpen(sql: string): () => void {
    mkdirSync(directory, { recursive: true });
    const database = new DatabaseSync(file);
    database.exec(sql);
    return () => database.close();
  }

  const query = (sql: string) => runAndStayOpen(sql)();
  return { parent, file, runAndStayOpen, query, createStore: () => sqliteStore({ directory }) };
}

/** Lets another connection commit every 5 ms, and take the lock again at once. Returns a function that stops it. */
function keepWriting(file: string): () => void {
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
}

/** Puts a file in the place of the parent folder. */
function blockFolder({ parent }: { parent: string }) {
  rmSync(parent, { recursive: true });
  writeFileSync(parent, "");
  return { reason: /ENOTDIR.*choose another directory/, repair: () => rmSync(parent) };
}

faultSuite(
  "SQLite",
  createSite,
  {
    // Outages: each returns the reason that the warning must give, and its repair.
    down: blockFolder,
    frozenProcess: blockFolder,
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
      setVersion(UNKNOWN_VERSION);
      return { reason: /readonly.*let this process write/, repair: () => setVersion(WAL_VERSION) };
    },
    full: {
      file: "packages/tidegate/test/sqlite.faults.slow.test.ts",
      test: "a full disk fails calls",
    },
    restart: "no server",
    // An open transaction keeps the lock of the file, as a stopped process would.
    frozen: ({ runAndStayOpen }) => ({
      reason: /no answer|lock/,
      repair: runAndStayOpen("BEGIN IMMEDIATE"),
    }),
    moved: "no server",
    demoted: "no server",

    // Trouble with a connection
    slowStart: ({ runAndStayOpen }) => runAndStayOpen("BEGIN EXCLUSIVE"),
    idleClosed: "no server",
    busyStart: "no server",
    paused: "no server",
    lostAnswer: "no server",

    // Load and contention. The empty causes need no preparation.
    slow: "a slow disk blocks the process",
    flood() {},
    hotKey() {},
    withinLimit() {},
    locked: ({ file }) => keepWriting(file),
    stuck: "it locks all keys: see frozen",

    // Lost or unreadable data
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
    // The row belongs to the key "k" of the policy "api". Its state begins with the number of its format.
    otherVersion: ({ query }) =>
      query("UPDATE tidegate_counts SET state = '[99,[],[]]' WHERE name = 'k:api:k'"),
    damaged: ({ query }) =>
      query("UPDATE tidegate_counts SET state = 'damaged' WHERE name = 'k:api:k'"),

    // Use of resources. Each write touches the write-ahead log, and the last connection deletes it.
    idle:
      ({ file }) =>
      () =>
        statSync(`${file}-wal`, { throwIfNoEntry: false })?.mtimeMs,
    reopened:
      ({ file }) =>
      () =>
        Number(existsSync(`${file}-wal`)),
  },
  { slowTags: ["long"], isInProcess: true },
);
