/** One request to the console's API: its validated parameters, and its access to the cluster as the logged-in user. */
import { KVDefinition, RangeRequest, TxnRequest } from '../../proto/gen/etcd/kv.ts';
import { CoordinationDefinition, GrantDescribeRequest } from '../../proto/gen/quorate/v1/coordination.ts';
import {
  ChildrenRequest,
  FindJobRequest,
  HistoryRequest,
  KeyspaceDefinition,
  RecipesRequest,
  UsageRequest,
} from '../../proto/gen/quorate/v1/keyspace.ts';
import { createSessionlessClient } from '../../client/connect.ts';
import type { Client, InProcessMember } from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { type ClusterAccess, Failure, usageError, wholeNumber } from '../../ctl/inspect/index.ts';
import type { ConsoleAccess } from '../../server/http/console/console-port.ts';
import type { Action, Route, Screen } from '../protocol.ts';
import { formatSearch, parseSearch, SEARCH_FIELDS } from './search.ts';

export type View = (request: Request) => Promise<Screen>;
/**
 * Performs an action. Resolves with a sentence that confirms it, and with the screen to show if its own is gone. The
 * sentence is in the past tense, because the page does not update it.
 */
export type Act = (request: Request) => Promise<{ readonly done: string; readonly to?: Route }>;

/** The failure of an action whose subject has changed. `retry` applies the action to the newer state. */
export class Conflict extends Failure {
  readonly retry: Action;

  constructor(message: string, retry: Action) {
    super('conditionFalse', message);
    this.retry = retry;
  }
}

export const TIMEOUT_MS = 5_000;
/** The limits of one request, which runs inside the member: its duration, and the responses that it may read. */
const REQUEST_MS_MAX = 10_000;
const READ_BYTES_MAX = 64 * 1024 * 1024;
const PARAMS_MAX = 16;
/** The limit of every parameter except a key's new `value`. Parameters are repeated in the links of each row. */
export const PARAM_LENGTH_MAX = 8_192;

export type Params = Readonly<Record<string, string>>;

/** Validates the body of a request. */
export function parseParams(body: unknown): Params {
  const isObject = typeof body === 'object' && body !== null && !Array.isArray(body);
  const entries = isObject ? Object.entries(body) : undefined;
  if (entries === undefined || entries.length > PARAMS_MAX || entries.some(([, value]) => typeof value !== 'string'))
    throw usageError(`the body must be a JSON object of at most ${PARAMS_MAX} strings`);
  for (const [name, { length }] of entries as [string, string][]) {
    if (name !== 'value' && name.length + length > PARAM_LENGTH_MAX)
      throw usageError(`a parameter has ${name.length + length} characters, and the limit is ${PARAM_LENGTH_MAX}`);
  }
  return Object.fromEntries(entries);
}

function mapSearchFields(params: Params, convert: (text: string) => string): Params {
  return Object.fromEntries(
    Object.entries(params).map(([name, value]) => [name, SEARCH_FIELDS.has(name) ? convert(value) : value]),
  );
}

export class Request {
  readonly access: ConsoleAccess;
  readonly cluster: ClusterAccess;
  /** A client without a namespace. */
  readonly client: Client;
  readonly params: Params;
  /** Set if the request was stopped at one of its limits. */
  overrun: Failure | undefined;
  readonly #screen: string;
  readonly #clients = new Map<string, Client>();
  readonly #deadline = setTimeout(() => this.#stop(`take more than ${REQUEST_MS_MAX} ms`), REQUEST_MS_MAX);
  #readBytes = 0;

  /** A view reads this member's own state, so it needs no leader. An action reads linearizably. */
  constructor(kind: 'view' | 'action', name: string, params: Params, access: ConsoleAccess) {
    this.params = kind === 'view' ? mapSearchFields(params, parseSearch) : params;
    this.access = access;
    this.#screen = name;
    const inProcess = adapted(access.transport, kind === 'view' ? LOCAL_READS : {}, (bytes) => {
      this.#readBytes += bytes;
      if (this.#readBytes > READ_BYTES_MAX) this.#stop(`read more than ${READ_BYTES_MAX} bytes`);
    });
    const open = (namespace: string): Client => {
      if (this.overrun !== undefined) throw this.overrun;
      const options = { timeout: TIMEOUT_MS, logger: silentLogger, ...(namespace !== '' && { namespace }) };
      return this.#clients.getOrInsertComputed(namespace, () =>
        createSessionlessClient({ inProcess }, options, access.time()),
      );
    };
    const namespace = this.text('namespace');
    this.client = open('');
    this.cluster = {
      namespace,
      admin: this.client.admin,
      target: { memberTimeoutMs: TIMEOUT_MS },
      client: async (options) => open(options?.namespace ?? namespace),
      // All clients are closed with the request.
      release: async () => undefined,
    };
  }

  /** Returns an empty string for a missing parameter. */
  text(name: string): string {
    return this.params[name] ?? '';
  }

  required(name: string): string {
    if (this.text(name) === '') throw usageError(`the parameter ${name} is missing`);
    return this.text(name);
  }

  number(name: string, fallback?: number): number {
    return this.text(name) === '' && fallback !== undefined ? fallback : wholeNumber(name, this.required(name));
  }

  /** Returns one of `values`, by default the first. */
  oneOf<Value extends string>(name: string, values: readonly [Value, ...Value[]]): Value {
    const found = this.text(name) === '' ? values[0] : values.find((value) => value === this.text(name));
    if (found !== undefined) return found;
    throw usageError(`${name} must be one of ${values.join(', ')}, not ${JSON.stringify(this.text(name))}`);
  }

  /** Returns the route of this screen with some parameters changed. An empty one is removed. */
  with(changes: Readonly<Record<string, string>>): Route {
    const params = Object.entries({ ...this.params, ...changes }).filter(([, value]) => value !== '');
    return { ...mapSearchFields(Object.fromEntries(params), formatSearch), screen: this.#screen };
  }

  /** Returns the route of another screen in the same namespace. */
  to(screen: string, params: Readonly<Record<string, string>> = {}): Route {
    const { namespace } = this.cluster;
    return { screen, ...mapSearchFields({ ...(namespace !== '' && { namespace }), ...params }, formatSearch) };
  }

  async close(): Promise<void> {
    clearTimeout(this.#deadline);
    await Promise.all([...this.#clients.values()].map((client) => client.close({ timeout: 0 })));
  }

  #stop(what: string): void {
    this.overrun ??= new Failure('failed', `a request of the console may not ${what}: narrow it, or use quoratectl`);
    void this.close();
  }
}

export { encodeName } from '../../ctl/inspect/index.ts';

export function bytesOfId(id: string): Buffer {
  const parts = id.split(/%([\da-f]{2})/i);
  return Buffer.concat(parts.map((part, place) => Buffer.from(part, place % 2 === 0 ? 'utf8' : 'hex')));
}

const serializable = (bytes: Uint8Array): Uint8Array =>
  RangeRequest.encode({ ...RangeRequest.decode(bytes), serializable: true }).finish();

/** For each method that reads, a function that makes its request serializable. */
const LOCAL_READS: Readonly<Record<string, (request: Uint8Array) => Uint8Array>> = {
  [`/${KVDefinition.fullName}/Range`]: serializable,
  [`/${KVDefinition.fullName}/RangeStream`]: serializable,
  [`/${KVDefinition.fullName}/Txn`](bytes) {
    const txn = TxnRequest.decode(bytes);
    for (const { request } of [...txn.success, ...txn.failure])
      if (request?.$case === 'requestRange') Object.assign(request.value, { serializable: true });
    return TxnRequest.encode(txn).finish();
  },
  [`/${CoordinationDefinition.fullName}/Describe`]: (bytes) =>
    GrantDescribeRequest.encode({ ...GrantDescribeRequest.decode(bytes), serializable: true }).finish(),
  [`/${KeyspaceDefinition.fullName}/Children`]: (bytes) =>
    ChildrenRequest.encode({ ...ChildrenRequest.decode(bytes), serializable: true }).finish(),
  [`/${KeyspaceDefinition.fullName}/Usage`]: (bytes) =>
    UsageRequest.encode({ ...UsageRequest.decode(bytes), serializable: true }).finish(),
  [`/${KeyspaceDefinition.fullName}/History`]: (bytes) =>
    HistoryRequest.encode({ ...HistoryRequest.decode(bytes), serializable: true }).finish(),
  [`/${KeyspaceDefinition.fullName}/Recipes`]: (bytes) =>
    RecipesRequest.encode({ ...RecipesRequest.decode(bytes), serializable: true }).finish(),
  [`/${KeyspaceDefinition.fullName}/FindJob`]: (bytes) =>
    FindJobRequest.encode({ ...FindJobRequest.decode(bytes), serializable: true }).finish(),
};

/** Returns a transport that rewrites the requests of some methods, and reports the size of each response. */
function adapted(
  member: InProcessMember,
  rewrites: typeof LOCAL_READS,
  onBytes: (bytes: number) => void,
): InProcessMember {
  const rewritten = (method: string, request: Uint8Array): Uint8Array => rewrites[method]?.(request) ?? request;
  return {
    unary: (method, request, options, done) =>
      member.unary(method, rewritten(method, request), options, (status, response) => {
        done(status, response);
        onBytes(response?.length ?? 0);
      }),
    // A stream is not counted: the views that use one keep only a page of it.
    stream(method, metadata, handler) {
      const stream = member.stream(method, metadata, handler);
      return { ...stream, send: (request, done) => stream.send(rewritten(method, request), done) };
    },
  };
}
