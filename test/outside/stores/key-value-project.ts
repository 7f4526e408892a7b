// A project with the packed library and the drivers of its built-in adapters, which the repository does not install.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Store } from "tidegate";
import { packPackages } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { DynamodbClient } from "../../../packages/tidegate/src/stores/key-value/adapters/dynamodb-client.ts";
import { DynamodbDatabase } from "../../../packages/tidegate/src/stores/key-value/adapters/dynamodb-database.ts";
import { MemcachedDatabase } from "../../../packages/tidegate/src/stores/key-value/adapters/memcached-database.ts";
import { MongodbDatabase } from "../../../packages/tidegate/src/stores/key-value/adapters/mongodb-database.ts";
import { MysqlDatabase } from "../../../packages/tidegate/src/stores/key-value/adapters/mysql-database.ts";
import { MysqlPool } from "../../../packages/tidegate/src/stores/key-value/adapters/mysql-pool.ts";
import { readMysqlUrl } from "../../../packages/tidegate/src/stores/key-value/adapters/mysql-url.ts";
import type { BuiltInDatabase } from "../../../packages/tidegate/src/stores/key-value/built-in-database.ts";
import { install } from "../versions/install.ts";

/** By entry point. memcachedStore needs no driver; this one is for the adapter of the first release. */
export const DRIVERS = {
  mysql: "mysql2@3.27.0",
  mongodb: "mongodb@8.0.0",
  dynamodb: "@aws-sdk/client-dynamodb@3.1204.0",
  memcached: "memcache-client@1.0.5",
};
const DYNALITE = "dynalite@4.0.0";

export type EntryPoint = keyof typeof DRIVERS;
export type Project = Awaited<ReturnType<typeof createProject>>;

export interface StoreOptions {
  readonly url?: string;
  readonly table?: string;
  readonly [option: string]: unknown;
}

export async function createProject() {
  const tarballs = packPackages(temporaryFolder("packed"), ["tidegate"]);
  const project = install(...tarballs.values(), ...Object.values(DRIVERS), DYNALITE);

  // By its path, because the export condition of this process would lead to the sources.
  const load = (file: string) =>
    import(pathToFileURL(join(project.folder, "node_modules/tidegate/dist", `${file}.js`)).href);
  const modules = await Promise.all(Object.keys(DRIVERS).map(load));
  const packed = Object.assign({}, ...modules);

  const createStore = (entryPoint: EntryPoint, options: StoreOptions): Store =>
    packed[`${entryPoint}Store`](options);

  return {
    ...project,
    createStore,
    mysqlSchema: packed.mysqlSchema as (table?: string) => string,
    openAdapter: (entryPoint: EntryPoint, options: StoreOptions) =>
      openAdapter(project.require, entryPoint, options),
  };
}

/** A store hides its adapter, so this one comes from the sources. */
function openAdapter(
  require: NodeJS.Require,
  entryPoint: EntryPoint,
  { url = "", table = "tidegate_counts" }: StoreOptions,
): BuiltInDatabase {
  switch (entryPoint) {
    case "mysql": {
      const pool = new MysqlPool((settings) =>
        require("mysql2").createPool({ ...readMysqlUrl(url), ...settings }),
      );
      return new MysqlDatabase(pool, table);
    }
    case "mongodb": {
      const { MongoClient } = require("mongodb");
      return new MongodbDatabase(() => new MongoClient(url), {
        database: undefined,
        collection: table,
      });
    }
    case "dynamodb": {
      const sdk = require("@aws-sdk/client-dynamodb");
      const commands = new Proxy({}, { get: (_, name: string) => sdk[`${name}Command`] });
      const client = new DynamodbClient(
        () => new sdk.DynamoDBClient({ endpoint: url }),
        commands as never,
      );
      return new DynamodbDatabase(client, table);
    }
    case "memcached":
      return new MemcachedDatabase({ host: "127.0.0.1", port: Number(new URL(url).port) });
  }
}
