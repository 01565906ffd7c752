/** Classifies response headers, to decide which ones are stored and which ones a replay computes again. */

/** A replay takes these headers only from the record. */
export const RESULT_HEADERS: readonly string[] = ['content-type', 'content-encoding', 'location'];
/** Headers that belong to one connection or to the framing of one message. */
export const TRANSPORT_HEADER = /^(:status|connection|content-length|date|keep-alive|trailer|transfer-encoding)$/;
/** Headers that describe one request, and never the body. */
export const EXCHANGE_HEADER =
  /^access-control-|(request|correlation)-?id|trace|rate-?limit|server-timing|response-time/;

const CREDENTIAL_NAME =
  /(cookie|auth|authorization|authentication(-info)?|token|jwt|[cx]srf|secret|password|credentials?|session([-_]?id)?|(api|access|auth|secret|session)[-_]?key)$/;
/** Tokens that mark a position or a version, and grant no access. */
const POSITION_NAME = /(page|pagination|next|continuation|cursor|sync|consistency|fencing|lock|idempotency)[-_]?token$/;
/** A bearer token or a JSON Web Token. */
const CREDENTIAL_VALUE = /^(bearer [\w.~+/-]+=*|eyJ[\w-]+\.[\w-]*\.[\w.-]+)$/i;

/** Returns whether a header is a cookie or looks like another credential. `name` is in lowercase. */
export function isCredential(name: string, value: unknown): boolean {
  return (CREDENTIAL_NAME.test(name) && !POSITION_NAME.test(name)) || CREDENTIAL_VALUE.test(String(value));
}
