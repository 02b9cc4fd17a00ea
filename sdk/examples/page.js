/** Setup that both examples share. */

import { Client, SigningKey, TrustAnchor, VerifyingClient } from "@pyralog/sdk";

/** Publicly known key. A real application keeps a secret one for each user. */
export const key = SigningKey.development(5);

/** Loads the trust anchor. It comes with the page, never from the node that it checks. */
export async function loadAnchor() {
  const response = await fetch("../anchor.json");
  if (!response.ok) throw new Error("anchor.json is missing; write it with `pyralog light trust-anchor`");
  return TrustAnchor.fromJson(await response.json());
}

export async function connect() {
  const url = new URLSearchParams(location.search).get("node") ?? "http://127.0.0.1:26657";
  return new VerifyingClient(new Client(url), await loadAnchor());
}

/** Sends a transaction, and waits for the verified receipt of its success. */
export async function send(verifying, actions) {
  const { value } = await verifying.wait(await verifying.client.send(key, actions));
  if ("failed" in value.outcome) throw new Error(`the transaction failed with code ${value.outcome.failed.code}`);
}

export function show(status, className, textContent) {
  Object.assign(status, { className, textContent });
}

/** Handles a form, and shows the result or the error in the status line that follows it. */
export function onSubmit(form, handle) {
  const [button, status] = [form.querySelector("button"), form.nextElementSibling];
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    button.disabled = true;
    show(status, "", "Working…");
    try {
      show(status, "done", await handle(Object.fromEntries(new FormData(form))));
    } catch (error) {
      show(status, "failed", `Failed: ${error.message}`);
    }
    button.disabled = false;
    button.focus();
  });
}
