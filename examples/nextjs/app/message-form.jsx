"use client";

import { useActionState } from "react";
import { sendMessage } from "./actions.js";

async function send(previous, form) {
  // The call rejects if the proxy denies it. Without a catch, an error would replace the page.
  const unsent = { status: "Not sent. Try again later.", draft: form.get("message") };
  return sendMessage(previous, form).catch(() => unsent);
}

export function MessageForm() {
  const [{ status, draft }, action] = useActionState(send, {});
  return (
    <>
      <form action={action}>
        <label>
          Message <input name="message" defaultValue={draft} required />
        </label>
        <button type="submit">Send</button>
      </form>
      <p role="status">{status}</p>
    </>
  );
}
