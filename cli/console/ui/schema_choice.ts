/** The form field that chooses the schema with which a new key or value is encoded. */
import type { ComponentChild } from "preact";
import { useEffect, useState } from "preact/hooks";
import { capitalize } from "../../../core/text/vocabulary.ts";
import type {
  SubjectRequest,
  SubjectResponse,
} from "../../shared/schema_messages.ts";
import { errorMessage } from "./format.ts";
import { encodeText } from "./rows.ts";
import {
  describeSubject,
  encodeJson,
  encodeTombstoneKeys,
  hasRegistry,
} from "./schema_api.ts";
import { getInputValue, html } from "./view.ts";

const NONE = "none";

/** The choice of a schema for a key or value. */
export interface SchemaChoice {
  /** The form fields, or a note if the registry has no such schema. */
  readonly fields: ComponentChild;
  /** Whether `encode` can be called: the registry has responded, or the user chose none. */
  readonly isMade: boolean;
  /** Returns the bytes of the input in base64. Throws if it does not fit the schema. */
  encode(text: string): Promise<string>;
  /** Returns every form of a key that tombstones must delete, in base64. */
  encodeForTombstones(text: string): Promise<string[]>;
}

/** The retry state that the fields of a form share, so that one retry repeats all failed lookups. */
interface Retries {
  readonly retryCount: number;
  readonly onRetry: () => void;
}

/** Looks up the subject of a topic's keys or values, and chooses its latest version. */
export function useSchemaChoice(
  request: SubjectRequest,
  { retryCount, onRetry }: Retries,
): SchemaChoice {
  const [subject, setSubject] = useState<SubjectResponse>();
  const [failure, setFailure] = useState("");
  // It stays empty if the registry fails or seems to have lost the subject, so that no text
  // reaches a topic of encoded records unless the user chooses that.
  const [version, setVersion] = useState(hasRegistry() ? "" : NONE);
  const [message, setMessage] = useState("");
  useEffect(() => {
    if (!hasRegistry() || subject !== undefined) return;
    describeSubject(request).then((subject) => {
      if (subject.objection !== undefined) {
        return setFailure(`Cannot choose a schema: ${subject.objection}`);
      }
      setSubject(subject);
      setVersion(`${subject.versions.at(-1) ?? NONE}`);
      setFailure("");
    }, (error) => setFailure(errorMessage(error)));
  }, [retryCount]);
  const schema = { version: Number(version), message: message || undefined };
  const encode = async (json: string) =>
    version === NONE
      ? encodeText(json)
      : await encodeJson({ ...request, json, schema });
  const encodeForTombstones = async (json: string) =>
    version === NONE
      ? [encodeText(json)]
      : await encodeTombstoneKeys({ ...request, json, schema });
  const label = capitalize(request.role);
  const options =
    subject?.versions.toReversed().map((version) =>
      html`<option value=${version}>${subject.subject}, version ${version}</option>`
    ) ?? [html`<option value="" disabled>unknown</option>`];
  const isShown = failure !== "" || Boolean(subject?.versions.length);
  const handleVersion = (event: Event) => setVersion(getInputValue(event));
  const handleMessage = (event: Event) => setMessage(getInputValue(event));
  const fields = isShown && html`
    <label class="field">${label} schema
      <select value=${version} onChange=${handleVersion}>
        ${options}
        <option value=${NONE}>none: append the text as it is</option>
      </select></label>
    ${failure !== "" && html`<p class="bad" role="alert">${failure}${" "}
      <button type="button" onClick=${onRetry}>Try again</button></p>`}
    ${subject?.format === "PROTOBUF" && version !== NONE && html`
      <label class="field">Protobuf message of the ${request.role}
        <input placeholder="the first of the schema" spellcheck="false"
          value=${message} onInput=${handleMessage} /></label>
    `}
  `;
  const note = subject?.versions.length === 0 && html`
    <p
      class="quiet">The registry has no subject ${subject
        .subject}, so the text is stored as it is.</p>
  `;
  return {
    fields: fields || note,
    isMade: version !== "",
    encode,
    encodeForTombstones,
  };
}
