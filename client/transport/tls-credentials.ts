import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext } from 'node:tls';
import { readCertificates, readPrivateKey } from '../../common/platform/pem.ts';
import { identityProblem } from '../../common/platform/server-identity.ts';
import { handshake } from '../../common/platform/dialer.ts';
import { BoundedMap } from '../lib/bounded-map.ts';
import type { Logger } from '../lib/logger.ts';

/** The client's TLS settings. Give each certificate or key either as PEM content or as a file path. */
export interface TlsOptions {
  /** CA certificates that verify the members, in PEM. Each is a trust anchor. Default: the CAs that Node.js trusts. */
  readonly ca?: string | Uint8Array;
  /** The client certificate for mutual TLS, in PEM. Requires `key` or `keyFile`. */
  readonly cert?: string | Uint8Array;
  /** The private key of the client certificate, in PEM. */
  readonly key?: string | Uint8Array;
  /** The path of a file to use as `ca`. Files are read for each new connection, so they can be rotated at any time. */
  readonly caFile?: string;
  /** The path of a file to use as `cert`. */
  readonly certFile?: string;
  /** The path of a file to use as `key`. */
  readonly keyFile?: string;
  /** The name to check the members' certificates against. Default: the host of the endpoint. */
  readonly serverName?: string;
  /** Accepts any certificate, so an attacker on the network can impersonate a member. Default: false. */
  readonly insecureSkipVerify?: boolean;
}

/** A certificate, key or CA bundle has content that cannot be used. */
export class TlsMaterialError extends Error {
  override readonly name = 'TlsMaterialError';
}

type Part = 'ca' | 'cert' | 'key';

const PARSED_MAX = 16;
/** The parsed certificates and keys by the hash of their content. Parsing takes more CPU time than a handshake. */
const parsedByHash = new BoundedMap<string, SecureContext>(PARSED_MAX);

/** Loads the certificates and key that all connections of a client use. Invalid new files do not replace valid ones. */
export class TlsMaterial {
  readonly tls: TlsOptions;
  readonly #logger: Logger;
  #last: SecureContext | undefined;
  /** The last load error, remembered so that a repeated error is logged only once. */
  #problem = '';

  constructor(tls: TlsOptions, logger: Logger) {
    this.tls = tls;
    this.#logger = logger;
  }

  /** Reloads the TLS files. If they are invalid, returns the last valid context, or throws if there is none. */
  async read(): Promise<SecureContext> {
    try {
      this.#last = await load(this.tls);
      this.#problem = '';
    } catch (error) {
      if (this.#last === undefined) throw error;
      const problem = error instanceof Error ? error.message : String(error);
      if (problem !== this.#problem) {
        this.#logger.warn(`new certificate files cannot be used, the former ones stay in use: ${problem}`);
      }
      this.#problem = problem;
    }
    return this.#last;
  }

  /** Starts TLS with the current files, on an open connection to the member at `address` (`host:port`). */
  async secure(socket: Socket, address: string): Promise<Socket> {
    const host = this.tls.serverName ?? address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
    const trust = this.tls.insecureSkipVerify === true ? { rejectUnauthorized: false } : {};
    return handshake(socket, host, {
      checkServerIdentity: identityProblem,
      ...trust,
      secureContext: await this.read(),
    });
  }
}

async function load(tls: TlsOptions): Promise<SecureContext> {
  const contents = await Promise.all([readPart(tls, 'ca'), readPart(tls, 'cert'), readPart(tls, 'key')]);
  const hash = contents.map((content) => content && createHash('sha256').update(content).digest('hex')).join();
  const known = parsedByHash.get(hash);
  if (known !== undefined) return known;
  const [caBytes, certBytes, keyBytes] = contents;
  const ca = caBytes && checked(tls, 'ca', () => readCertificates(caBytes).pem);
  const cert = certBytes && checked(tls, 'cert', () => readCertificates(certBytes).pem);
  const key = keyBytes && checked(tls, 'key', () => readPrivateKey(keyBytes).pem);
  const context = createSecureContext({ ca, allowPartialTrustChain: ca !== undefined, cert, key });
  // Without files there is nothing to parse, and an application may still replace the default CAs of Node.js.
  if (contents.some((content) => content !== undefined)) parsedByHash.set(hash, context);
  return context;
}

/** Reads the file that the option `${name}File` names, or else the option `name`. */
async function readPart(tls: TlsOptions, name: Part): Promise<Buffer | undefined> {
  const [path, content] = [tls[`${name}File`], tls[name]];
  if (path === undefined)
    return content === undefined ? undefined : checked(tls, name, () => Buffer.from(content as Uint8Array));
  return readFile(path).catch((error: unknown) => {
    throw new Error(`cannot read tls.${name}File: ${String(error)}`, { cause: error });
  });
}

function checked<T>(tls: TlsOptions, name: Part, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    const path = tls[`${name}File`];
    const source = path === undefined ? `tls.${name}` : `tls.${name}File ${path}`;
    throw new TlsMaterialError(`${source} ${(error as Error).message}`, { cause: error });
  }
}
