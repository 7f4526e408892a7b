// The contract of unblock() and reset(), in memory and on Redis. database-suites.ts runs it on the databases.
import { inEveryWorld } from "../traps/worlds.ts";
import { resetContract } from "./reset-contract.ts";

inEveryWorld("unblock and reset", resetContract);
