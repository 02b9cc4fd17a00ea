/** Notarizes the hash of a document, and verifies a document against a proof file. */

import { ChainProof, NotarizationState, toHex, verifyProofFile } from "@pyralog/sdk";
import { connect, loadAnchor, onSubmit, send } from "../page.js";

async function hashFile(file) {
  return toHex(new Uint8Array(await crypto.subtle.digest("SHA-256", await file.arrayBuffer())));
}

/** Verifies a proof file, and that it is about this document. */
async function verify(file, proof) {
  const claim = verifyProofFile(proof, await loadAnchor());
  if (claim.key?.notarization?.digest !== (await hashFile(file)))
    throw new Error("the proof is not about this document");
  if (!claim.value) throw new Error(`the document was not notarized up to block ${claim.height}`);
  const { by, height, time } = NotarizationState.decode(claim.value);
  return `Verified: ${file.name} was notarized on ${new Date(Number(time)).toUTCString()} in block ${height}, by ${by}.`;
}

onSubmit(document.querySelector("#notarize"), async ({ file }) => {
  const link = document.querySelector("#download");
  link.parentElement.hidden = true;
  const [verifying, digest] = await Promise.all([connect(), hashFile(file)]);
  // Only the first notarization of a hash counts.
  if (!(await verifying.notarization(digest)).value) await send(verifying, [{ notarize: { digest } }]);
  const proof = ChainProof.encode(await verifying.client.prove({ state: { key: { notarization: { digest } } } }));
  const result = await verify(file, proof);
  URL.revokeObjectURL(link.href);
  Object.assign(link, { href: URL.createObjectURL(new Blob([proof])), download: `${file.name}.proof` });
  link.parentElement.hidden = false;
  return result;
});

onSubmit(document.querySelector("#verify"), async ({ file, proof }) =>
  verify(file, new Uint8Array(await proof.arrayBuffer())),
);
