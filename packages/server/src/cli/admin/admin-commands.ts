// The commands that call the admin API of a running service, and their options.

import { type Command, Option } from "commander";
import type { Context } from "../context.ts";
import { collect, MAX_UNITS, parseCost, wholeNumber } from "../option-values.ts";
import type { AdminActions } from "./admin.ts";
import { withRange } from "./time-range.ts";

const LIMIT = 'such as "token-bucket capacity=100 refill=10/s"; repeat it for more';

/** Adds a command that runs an action of admin.ts. */
type Add = (parent: Command, usage: string, action: keyof AdminActions) => Command;

export function addAdminCommands(
  program: Command,
  context: Context,
  done: (code: number) => void,
): void {
  const add: Add = (parent, usage, action) => {
    const url = new Option("--url <url>", "URL of the admin port").env("TIDEGATE_ADMIN_URL");
    const command = parent.command(usage).addOption(url.default("http://127.0.0.1:8082"));
    if (action !== "exportPolicies") command.option("--json", "print the answer as JSON");
    return command.action(async () => {
      const { runAdmin } = await import("./admin.ts");
      done(await runAdmin(action, command.args, command.opts(), context));
    });
  };
  withRange(
    add(program, "explain <policy-key-or-id> [key]", "explain").usage(
      "[options] [policy] <key-or-id>",
    ),
    "the denials of the last 15 minutes",
  )
    .description(
      "Show why a key is denied or allowed, in one policy or in all, or look up the id of a denial.",
    )
    .option(
      "--cost <units>",
      "such as 5 or tokens=1200,images=1 (default: that of its denials, or 1)",
      parseCost,
    )
    .option("--plan <plan>", "plan of the request (default: that of the key's last charge)");
  withRange(add(program, "top [policy]", "top"), "the last two minutes, live in a terminal")
    .description("List the keys with the most denials and the most use, over all nodes.")
    .option("--first <number>", "keys in each list (default: 5)", wholeNumber(1, 20));
  add(program, "nodes", "listNodes").description("List the nodes, with their stores and problems.");
  addPolicy(program, add);
  addOverride(program, add);
  withEnd(add(program, "block <policy> <key>", "block")).description(
    "Deny all requests of a key or pattern.",
  );
  withReason(add(program, "reset <policy> <key>", "reset")).description(
    "Clear the counts of a key. This cannot be undone.",
  );
  withPage(
    add(program, "changes", "listChanges"),
    "policy, key, author, reason or summary",
  ).description("List the changes made while the service runs, newest first.");
  withReason(add(program, "undo <number>", "undo")).description(
    "Undo a change: 4 for #4 in `tidegate changes`.",
  );
}

function addPolicy(program: Command, add: Add): void {
  const policy = program
    .command("policy")
    .description("Show and change the policies of a running service.");
  add(policy, "list", "listPolicies").description("List the policies in force.");
  add(policy, "export", "exportPolicies")
    .description("Print the policies and overrides in force as a file to commit.")
    .option(
      "--directory <directory>",
      "for the CSV files of policies with many plans (default: the current one)",
    );
  withRevision(add(policy, "set <policy>", "setPolicy"))
    .description("Add a policy, or change one. Counts and overrides stay.")
    .option("--limit <limit>", `replaces the limits, ${LIMIT}`, collect)
    .option("--shadow", "count requests, but deny none")
    .option("--no-shadow", "enforce the limits")
    .option("--file <file>", "the whole policy in YAML, as below its name in the configuration");
  withRevision(add(policy, "revert <policy>", "revertPolicy")).description(
    "Return to the policy in the file or the code; remove it if there is none.",
  );
}

function addOverride(program: Command, add: Add): void {
  const override = program.command("override").description("Give a key or pattern other limits.");
  withPage(
    add(override, "list [policy]", "listOverrides"),
    'key or plan; or "blocked"',
  ).description("List the overrides and blocks in force.");
  withEnd(add(override, "set <policy> <key>", "setOverride"))
    .description("Set other limits or a plan for a key or pattern. Counts stay.")
    .option(
      "--limit <limit>",
      `replaces the limit of the same name, or else the most similar one; ${LIMIT}`,
      collect,
    )
    .option("--plan <plan>", "a plan of the policy, whichever one the requests choose")
    .addOption(new Option("--only", "no other limit than --limit stays in force").conflicts("plan"))
    .addOption(
      new Option("--unlimited", "allow all requests").conflicts(["limit", "plan", "only"]),
    );
  withRevision(add(override, "remove <policy> <key>", "removeOverride"))
    .description("Remove an override or a block. The key keeps its plan.")
    .option("--plan", "remove its plan instead");
}

function withPage(command: Command, fields: string): Command {
  return command
    .option("--search <text>", `a part of the ${fields}`)
    .option("--first <number>", "list at most so many (default: 100)", wholeNumber(1, MAX_UNITS));
}

function withReason(command: Command): Command {
  return command
    .requiredOption("--reason <text>", "the reason, for the list of changes")
    .option("--author <name>", "default: your user name");
}

function withRevision(command: Command): Command {
  const description =
    "the number of the last change that you have seen; needed to replace an earlier change";
  return withReason(command).option("--revision <number>", description, wholeNumber(0, MAX_UNITS));
}

function withEnd(command: Command): Command {
  return withRevision(command)
    .option("--for <duration>", "end after this time, such as 2h (default: no end)")
    .addOption(
      new Option("--until <time>", "end at this time, such as 2027-01-31T12:00:00Z").conflicts(
        "for",
      ),
    );
}
