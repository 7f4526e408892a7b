import { inEveryWorld } from "../traps/worlds.ts";
import { resetContract } from "./reset-contract.ts";

inEveryWorld("unblock and reset", resetContract);
