/** Enforces the revocation list of one port, on new connections and on open ones, both incoming and outgoing. */
import type { PeerCertificate, TLSSocket } from 'node:tls';
import type { Logger } from '../lib/logger.ts';
import { CertificateRefusal } from './certificate-problems.ts';
import { readRevokedSerials } from './credentials.ts';
import { plainSerial, revokedSerials } from './revocation-list.ts';
import type { TlsSettings } from './tls-settings.ts';

const REVOKED = 'was revoked';

type Parse = { readonly bytes: Buffer } & ({ readonly revoked: ReadonlySet<string> } | { readonly error: unknown });

export class Revocations {
  readonly #settings: TlsSettings;
  readonly #logger: Logger;
  /** The serial numbers of the remote chain of each open connection. The port's connection limit bounds its size. */
  readonly #connections = new Map<TLSSocket, readonly string[]>();
  #revoked: ReadonlySet<string> | undefined;
  #lastParse: Parse | undefined;

  constructor(settings: TlsSettings, logger: Logger) {
    this.#settings = settings;
    this.#logger = logger;
  }

  /**
   * Reads the list, and closes the connections of revoked certificates. Throws CertificateError if the file is unusable,
   * and keeps the previous list.
   */
  load(): void {
    const revoked = readRevokedSerials(this.#settings, (bytes) => this.#parseOnce(bytes));
    if (revoked === this.#revoked) return;
    this.#revoked = revoked;
    const refused = [...this.#connections].filter(([, serials]) => this.#includesAny(serials));
    if (refused.length === 0) return;
    for (const [socket] of refused) socket.destroy(new CertificateRefusal(REVOKED));
    const fields = { crlFile: this.#settings.crlFile, connections: refused.length };
    this.#logger.warn('closed the connections of revoked certificates', fields);
  }

  /** Returns the reason for a rejection if the certificate or one of its issuers is revoked. */
  problemOf(presented: PeerCertificate): string | undefined {
    return this.#includesAny(serialsOf(presented)) ? REVOKED : undefined;
  }

  /** Like `problemOf` for the remote certificate of a verified connection, which a later revocation then closes. */
  watch(socket: TLSSocket): string | undefined {
    if (this.#settings.crlFile === '' || !socket.authorized || socket.destroyed) return undefined;
    const serials = this.#connections.getOrInsertComputed(socket, () => {
      socket.once('close', () => this.#connections.delete(socket));
      return serialsOf(socket.getPeerCertificate(true));
    });
    return this.#includesAny(serials) ? REVOKED : undefined;
  }

  /** Compares content, because Kubernetes replaces all files of a Secret at once, and each poll retries an unusable file. */
  #parseOnce(bytes: Buffer): ReadonlySet<string> {
    if (this.#lastParse === undefined || !this.#lastParse.bytes.equals(bytes)) {
      try {
        this.#lastParse = { bytes, revoked: revokedSerials(bytes) };
      } catch (error) {
        this.#lastParse = { bytes, error };
      }
    }
    if ('error' in this.#lastParse) throw this.#lastParse.error;
    return this.#lastParse.revoked;
  }

  #includesAny(serials: readonly string[]): boolean {
    return serials.some((serial) => this.#revoked?.has(serial) === true);
  }
}

/** Returns the serial numbers of a certificate and of its known issuers. Without a certificate, `presented` is empty. */
function serialsOf(presented: PeerCertificate): readonly string[] {
  type Link = { readonly serialNumber?: string; readonly issuerCertificate?: Link };
  const chain = new Set<Link>();
  // A root certificate is its own issuer.
  for (let link: Link | undefined = presented; link !== undefined && !chain.has(link); link = link.issuerCertificate)
    chain.add(link);
  return [...chain].flatMap(({ serialNumber }) => serialNumber ?? []).map(plainSerial);
}
