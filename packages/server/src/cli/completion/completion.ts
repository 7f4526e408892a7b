// Shell completion. The candidates come from the definitions of the commands; the scripts come from @bomb.sh/tab.

import { RootCommand, ShellCompDirective, type Command as TabCommand } from "@bomb.sh/tab";
import type { Command } from "commander";

/** Placeholders of the values that are files. */
const FILE = /^(file|paths|scenario)$/;

/** Returns the script for a shell. At each Tab it runs `tidegate complete -- WORDS`. */
export function completionScript(shell: string): string {
  const script = capture(() => new RootCommand().setup("tidegate", "tidegate", shell));
  // Bash offers files only with `-o default`. Read-only variables would make it fail to load the script twice.
  return script.replace(/^complete -F /m, "complete -o default -F ").replace(/^readonly /gm, "");
}

/** Returns the candidates for the last of the words, in the format that the scripts read. */
export function complete(program: Command, words: readonly string[]): string {
  const root = new RootCommand();
  root.optionLookupMode = "local";
  let isFile = false;
  const valuesOf = (placeholder = "", choices: readonly string[] = []) => {
    return (offer: (value: string, description: string) => void) => {
      isFile = FILE.test(placeholder);
      for (const choice of choices) offer(choice, "");
    };
  };
  const describe = (command: Command, target: TabCommand) => {
    const help = command.createHelp();
    for (const { long, short, flags, description, argChoices } of help.visibleOptions(command)) {
      const placeholder = /[<[](.+)[>\]]/.exec(flags)?.[1];
      const [name, alias] = [long!.slice(2), short?.slice(1)];
      if (placeholder === undefined) target.option(name, description, alias);
      else target.option(name, description, valuesOf(placeholder, argChoices), alias);
    }
    for (const one of command.registeredArguments)
      target.argument(one.name(), valuesOf(one.name(), one.argChoices), one.variadic);
    for (const child of help.visibleCommands(command)) {
      const path = `${target.value} ${child.name()}`.trim();
      describe(child, root.command(path, child.description()));
    }
  };
  describe(program, root);
  const candidates = capture(() => root.parse([...words]));
  // The last line is a directive to the shell. The library's always forbids files.
  const withFiles = `:${ShellCompDirective.ShellCompDirectiveDefault}\n`;
  return isFile ? withFiles : candidates;
}

/** The library prints its results with console.log, and has no other output. */
function capture(print: () => void): string {
  const { log } = console;
  let text = "";
  console.log = (line: string) => {
    text += `${line}\n`;
  };
  try {
    print();
    return text;
  } finally {
    console.log = log;
  }
}
