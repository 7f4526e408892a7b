// The dialog around every form: asks for the reason, sends the change, and shows why it was rejected.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ChangeEntry } from "../src/node/resources.ts";
import { call, type Problem } from "./api.ts";
import { ProblemNotice, Reach, withFields } from "./components.tsx";
import { type Form, useService } from "./service.ts";

const AUTHOR = "tidegate-author";

interface ChangeDialogProps {
  form: Form;
  saved: (change: ChangeEntry) => void;
  closed: () => void;
}

export function ChangeDialog({ form, saved, closed }: ChangeDialogProps) {
  const { caller, deployment } = useService().status;
  const policy = useService().policies.find(({ name }) =>
    `${form.path}/`.startsWith(`policies/${name}/`),
  );
  const dialog = useRef<HTMLDialogElement>(null);
  const [problem, setProblem] = useState<Problem>();
  const [isSending, setSending] = useState(false);
  const warning = problem?.field === "keepCounts" && problem.detail;
  const close = () => dialog.current?.close();

  useLayoutEffect(() => {
    dialog.current?.showModal();
    addEventListener("hashchange", close);
    return () => removeEventListener("hashchange", close);
  }, []);

  useLayoutEffect(() => {
    if (problem) dialog.current?.scrollTo(0, dialog.current.scrollHeight);
  }, [problem]);

  const submit = async (fields: FormData) => {
    if (isSending) return;

    setSending(true);
    setProblem(undefined);
    const author = String(fields.get("author")).trim();
    sessionStorage.setItem(AUTHOR, author);
    const { path, method, revision } = form;

    const body = {
      ...form.read?.(fields),
      reason: fields.get("reason"),
      author: author || undefined,
      revision,
      ...(method === "PUT" && { keepCounts: !fields.has("acceptsFresh") }),
    };

    const answer = await call<ChangeEntry>(path, { method, body });
    setSending(false);
    setProblem(answer.problem);
    if (answer.data === undefined) return;

    saved(answer.data);
    close();
  };

  return (
    <dialog
      ref={dialog}
      aria-labelledby="form-title"
      onClose={closed}
      onCancel={(event) => isSending && event.preventDefault()}
    >
      <form class="stack" autocomplete="off" autocapitalize="none" onSubmit={withFields(submit)}>
        <h2 id="form-title">{form.title}</h2>
        {form.content}
        <Reach code={policy?.code} />
        <div class="split">
          <label>
            Reason
            <input name="reason" required placeholder="e.g. a ticket number" />
          </label>
          <label>
            Author
            <input
              name="author"
              placeholder={caller}
              defaultValue={sessionStorage.getItem(AUTHOR) ?? undefined}
            />
          </label>
        </div>
        <Difference form={form} />
        {warning ? <FreshLimit warning={warning} /> : <ProblemNotice problem={problem} />}
        {problem?.status === 409 && !warning && (
          <p>Nothing was saved. Cancel to see the current state.</p>
        )}
        <div class="actions submit">
          <small class="grow">{deployment}</small>
          <button type="button" disabled={isSending} onClick={close}>
            Cancel
          </button>
          <button
            type="submit"
            class={`primary ${form.isDangerous ? "bad" : ""}`}
            aria-disabled={isSending}
          >
            {form.action}
          </button>
        </div>
      </form>
    </dialog>
  );
}

function FreshLimit({ warning }: { warning: string }) {
  return (
    <div class="notice warn stack" role="alert">
      <p>Not saved yet. {warning}</p>
      <label class="choice">
        <input type="checkbox" name="acceptsFresh" />
        Hand out the fresh limit
      </label>
    </div>
  );
}

/** Follows the fields of its form. */
function Difference({ form }: { form: Form }) {
  const output = useRef<HTMLOutputElement>(null);
  const [text, setText] = useState("");

  useLayoutEffect(() => {
    const element = output.current?.form as HTMLFormElement;

    const update = () => {
      const lines = form.difference?.(new FormData(element));
      setText(lines ? lines.join("\n") || "You have not changed a limit yet." : "");
    };

    element.addEventListener("input", update);
    new MutationObserver(update).observe(element, { childList: true, subtree: true });
    update();
  }, [form]);

  return (
    <output ref={output} class="notice accent" hidden={!text}>
      {text}
    </output>
  );
}
