/**
 * The routing table that the client port and the probe ports share. Its routes report on the member (health, version,
 * metrics) and never expose stored data.
 */

export interface Answer {
  readonly status: number;
  /** The Content-Type, including its parameters. */
  readonly type: string;
  readonly body: string;
}

/** Handles a GET or HEAD request. It must not reject. */
export type Respond = (query: URLSearchParams) => Answer | Promise<Answer>;

export const JSON_TYPE = 'application/json';

export class Routes {
  readonly #responds = new Map<string, Respond>();

  /** Adds a route. `path` has no query string, such as `/livez`. */
  add(path: string, respond: Respond): void {
    this.#responds.set(path, respond);
  }

  /** Returns whether a route exists for `target`, a path with an optional query string. */
  has(target: string): boolean {
    return this.#responds.has(stripQuery(target));
  }

  /** The top-level paths, for listing them in a response. */
  get paths(): readonly string[] {
    return [...this.#responds.keys()].filter((path) => !path.includes('/', 1));
  }

  /** Returns the route's response, or undefined if the path has no route. */
  respondTo(method: string, target: string): Answer | Promise<Answer> | undefined {
    const respond = this.#responds.get(stripQuery(target));
    if (respond === undefined) return undefined;
    if (method !== 'GET' && method !== 'HEAD') return text(405, 'only GET and HEAD are allowed\n');
    return respond(new URLSearchParams(target.slice(stripQuery(target).length)));
  }
}

function stripQuery(target: string): string {
  return target.replace(/\?.*$/s, '');
}

export function text(status: number, body: string): Answer {
  return { status, type: 'text/plain; charset=utf-8', body };
}
