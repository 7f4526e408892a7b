// A problem of a file: an error message that says how to fix it, and its position.

/** A problem of a configuration, ready to print. */
export interface FileProblem {
  /** A whole sentence, without the position. It contains no passwords. */
  readonly message: string;
  /** Missing for environment variables and for files that cannot be read. */
  readonly position?: Position | undefined;
}

/** A position in a file. Lines and columns start at 1; columns are UTF-16 code units. */
export interface Position {
  readonly file: string;
  readonly line: number;
  readonly column: number;
}

/** Formats a problem as compilers do: `tidegate.yaml:4:13: policies.api…`. */
export function formatProblem({ message, position }: FileProblem): string {
  return position === undefined
    ? message
    : `${position.file}:${position.line}:${position.column}: ${message}`;
}

/** Sorts problems by their file and their position in it; those without a position come first. */
export function sortProblems(problems: readonly FileProblem[]): FileProblem[] {
  return problems.toSorted(
    ({ position: a }, { position: b }) =>
      (a?.file ?? "").localeCompare(b?.file ?? "") ||
      (a?.line ?? 0) - (b?.line ?? 0) ||
      (a?.column ?? 0) - (b?.column ?? 0),
  );
}

/** Describes the error of a file that cannot be read. */
export function whyUnreadable(error: unknown): string {
  const { code, message } = error as { code?: string; message: string };
  if (code === "ENOENT") return "there is no such file";
  if (code === "EISDIR") return "it is a directory";
  if (code === "EACCES") return "permission denied";
  return message;
}
