// The dialog around every form: asks for the reason, sends the change, and shows why it was rejected.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ChangeEntry } from "../../src/node/resources.ts";
import { callApi, type Problem } from "../api.ts";
import { readText, watchFields, withFields } from "../components/form-events.ts";
import { ProblemNotice } from "../components/layout.tsx";
import { ReachNotice } from "../components/origin.tsx";
import { type FieldProblem, FieldProblemContext } from "../components/text-field.tsx";
import { type ChangeForm, useService } from "../service.ts";
import { findFieldProblem, inWordsOfForm } from "./field-problems.ts";

const AUTHOR_STORAGE_KEY = "tidegate-author";
const CONFLICT_STATUS = 409;

/**
 * Some new limits cannot take over the old counts, so every key would start with a fresh limit. A PUT therefore sends
 * `keepCounts: true`, which the service rejects in that case. The dialog then shows this checkbox. If the user ticks
 * it, the next attempt sends `keepCounts: false`.
 */
const DROP_COUNTS_CHECKBOX = "acceptsFresh";
const cannotKeepCounts = (problem: Problem) => problem.field === "keepCounts";

interface ChangeDialogProps {
  form: ChangeForm;
  onSaved: (change: ChangeEntry) => void;
  onClose: () => void;
}

export function ChangeDialog({ form, onSaved, onClose }: ChangeDialogProps) {
  const { policies, status } = useService();
  const policy = policies.find(({ name }) => changesPolicy(form, name));
  const { dialog, close } = useModal();
  const { submit, isSending, problem, fieldProblem } = useSubmission(form, (change) => {
    onSaved(change);
    close();
  });

  // A problem appears at the bottom, which a long form may have scrolled out of view.
  useLayoutEffect(() => {
    if (problem) dialog.current?.scrollTo(0, dialog.current.scrollHeight);
  }, [problem]);

  function stayOpenWhileSending(event: Event) {
    if (isSending) event.preventDefault();
  }

  return (
    <dialog
      ref={dialog}
      aria-labelledby="form-title"
      onClose={onClose}
      onCancel={stayOpenWhileSending}
    >
      <form class="stack" autocomplete="off" autocapitalize="none" onSubmit={withFields(submit)}>
        <h2 id="form-title">{form.title}</h2>
        <FieldProblemContext.Provider value={fieldProblem}>
          {form.content}
        </FieldProblemContext.Provider>
        <ReachNotice code={policy?.code} />
        <AuditFields caller={status.caller} />
        <EditSummary form={form} />
        {problem && <Rejection problem={problem} />}
        <div class="actions submit">
          <small class="grow">{status.deployment}</small>
          <button type="button" disabled={isSending} onClick={close}>
            Cancel
          </button>
          <button
            type="submit"
            class={`primary ${form.isDangerous ? "bad" : ""}`}
            aria-disabled={isSending}
          >
            {form.submitLabel}
          </button>
        </div>
      </form>
    </dialog>
  );
}

/** The path of a change to a policy, or to one of its keys, begins with "policies/NAME". */
function changesPolicy({ path }: ChangeForm, name: string): boolean {
  return `${path}/`.startsWith(`policies/${name}/`);
}

/** Opens a dialog as soon as it is rendered, and closes it on a navigation. */
function useModal() {
  const dialog = useRef<HTMLDialogElement>(null);
  const close = () => dialog.current?.close();

  useLayoutEffect(() => {
    dialog.current?.showModal();
    addEventListener("hashchange", close);
    return () => removeEventListener("hashchange", close);
  }, []);

  return { dialog, close };
}

/** Sends the fields of a form, one request at a time. If the last one has failed, one of the two problems is set. */
function useSubmission(form: ChangeForm, onSaved: (change: ChangeEntry) => void) {
  const [problem, setProblem] = useState<Problem>();
  const [fieldProblem, setFieldProblem] = useState<FieldProblem>();
  const [isSending, setSending] = useState(false);

  async function submit(fields: FormData) {
    if (isSending) return;

    setFieldProblem(undefined);
    const reason = form.findNothingToSave?.(fields);
    if (reason !== undefined) {
      setProblem({ detail: `Nothing to save: ${reason}.` });
      return;
    }

    setSending(true);
    setProblem(undefined);
    sessionStorage.setItem(AUTHOR_STORAGE_KEY, readText(fields, "author"));
    const result = await sendChange(form, fields);
    setSending(false);

    const atField = result.problem && findFieldProblem(result.problem, form, fields);
    if (atField) setFieldProblem(atField);
    else setProblem(result.problem && inWordsOfForm(result.problem, fields));

    if (result.data !== undefined) onSaved(result.data);
  }

  return { submit, isSending, problem, fieldProblem };
}

function sendChange({ path, method, revision, readBody }: ChangeForm, fields: FormData) {
  const body = {
    revision,
    ...readBody?.(fields),
    reason: fields.get("reason"),
    author: readText(fields, "author") || undefined,
    keepCounts: method === "PUT" ? !fields.has(DROP_COUNTS_CHECKBOX) : undefined,
  };
  return callApi<ChangeEntry>(path, { method, body });
}

function AuditFields({ caller }: { caller: string }) {
  const lastAuthor = sessionStorage.getItem(AUTHOR_STORAGE_KEY) ?? undefined;

  return (
    <div class="split">
      <label>
        Reason
        <input name="reason" required placeholder="e.g. a ticket number" />
      </label>
      <label>
        Author
        <input name="author" placeholder={caller} defaultValue={lastAuthor} />
      </label>
    </div>
  );
}

function Rejection({ problem }: { problem: Problem }) {
  if (cannotKeepCounts(problem)) {
    return (
      <div class="notice warn stack" role="alert">
        <p>Not saved yet. {problem.detail}</p>
        <label class="choice">
          <input type="checkbox" name={DROP_COUNTS_CHECKBOX} />
          Save anyway
        </label>
      </div>
    );
  }

  return (
    <>
      <ProblemNotice problem={problem} />
      {problem.status === CONFLICT_STATUS && (
        <p>Nothing was saved. Cancel to see the current state.</p>
      )}
    </>
  );
}

/** Lists the edited limits while the user types. The fields are uncontrolled, so it watches the form's element. */
function EditSummary({ form }: { form: ChangeForm }) {
  const output = useRef<HTMLOutputElement>(null);
  const [text, setText] = useState("");

  useLayoutEffect(() => {
    const formElement = output.current?.form;
    if (!formElement) return;

    const update = () => {
      const edits = form.describeEdits?.(new FormData(formElement));
      if (edits === undefined) setText("");
      else setText(edits.join("\n") || "You have not changed a limit yet.");
    };

    update();
    return watchFields(formElement, update);
  }, [form]);

  return (
    <output ref={output} class="notice accent" hidden={!text}>
      {text}
    </output>
  );
}
