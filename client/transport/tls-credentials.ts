import { readFile } from 'node:fs/promises';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { readCertificates, readPrivateKey, trustAnchorWarning } from '#common/platform/pem.js';
import { identityProblem } from '#common/platform/server-identity.js';
import { handshake, TlsDialer } from '#common/platform/tls-dialer.js';
import type { Logger } from '../lib/logger.js';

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

/** Loads the certificates and key that all connections of a client use. Invalid new files do not replace valid ones. */
export class TlsMaterial {
  readonly tls: TlsOptions;
  readonly #logger: Logger;
  #last: SecureContext | undefined;
  /** The last load error, remembered so that a repeated error is logged only once. */
  #problem = '';
  #caWarning: string | undefined;

  constructor(tls: TlsOptions, logger: Logger) {
    this.tls = tls;
    this.#logger = logger;
  }

  /** Reloads the TLS files. If they are invalid, returns the last valid context, or throws if there is none. */
  async read(): Promise<SecureContext> {
    try {
      this.#last = createSecureContext(await this.#readOptions());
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

  async #readOptions(): Promise<SecureContextOptions> {
    const [ca, cert, key] = await Promise.all([
      readOption(this.tls, 'ca', readCertificates),
      readOption(this.tls, 'cert', readCertificates),
      readOption(this.tls, 'key', readPrivateKey),
    ]);
    const warning = ca && trustAnchorWarning(ca);
    if (warning !== undefined && warning !== this.#caWarning) this.#logger.warn(warning);
    this.#caWarning = warning;
    return { ca: ca?.pem, allowPartialTrustChain: ca !== undefined, cert: cert?.pem, key: key?.pem };
  }
}

/**
 * TLS credentials for one member. Those of grpc-js cannot reload certificates, and send IP addresses as the SNI server
 * name, which TLS forbids.
 */
export class TlsCredentials extends TlsDialer {
  /** `address` is the member's `host:port`. */
  constructor(material: TlsMaterial, address: string) {
    const host = material.tls.serverName ?? address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
    const trust = material.tls.insecureSkipVerify === true ? { rejectUnauthorized: false } : {};
    const options = { checkServerIdentity: identityProblem, ...trust };
    super(async (socket) => handshake(socket, host, { ...options, secureContext: await material.read() }));
  }
}

/** Parses the file that the option `${name}File` names, or else the option `name`. */
async function readOption<T>(
  tls: TlsOptions,
  name: 'ca' | 'cert' | 'key',
  parse: (bytes: Uint8Array) => T,
): Promise<T | undefined> {
  const path = tls[`${name}File`];
  const content =
    path === undefined
      ? tls[name]
      : await readFile(path).catch((error: unknown) => {
          throw new Error(`cannot read tls.${name}File: ${String(error)}`, { cause: error });
        });
  if (content === undefined) return undefined;
  try {
    return parse(Buffer.from(content as Uint8Array));
  } catch (error) {
    const source = path === undefined ? `tls.${name}` : `tls.${name}File ${path}`;
    throw new TlsMaterialError(`${source} ${(error as Error).message}`, { cause: error });
  }
}
