/**
 * Holds the current certificates of one port. It polls the files and uses new ones for later handshakes. Only a
 * revocation closes open connections. While the files are invalid or mismatched, the previous ones stay in use.
 */
import { type BigIntStats, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { ConnectionOptions, SecureContext, Server, TLSSocket } from 'node:tls';
import { X509Certificate } from 'node:crypto';
import { identityProblem } from '../../common/platform/server-identity.ts';
import type { Clock, Timer } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { callerProblem, CertificateRefusal, nameProblem } from './certificate-problems.ts';
import { CertificateError, type Credentials, expiryOf, readCredentials, tlsFiles } from './credentials.ts';
import { ownCertificateWarnings, type Port } from './own-certificate.ts';
import { ownHostProblem } from './peer-trust.ts';
import { Revocations } from './revocations.ts';
import type { SelfSignedFiles } from './self-signed.ts';
import { dialSettings, type TlsSettings } from './tls-settings.ts';

export interface CertificatesDeps {
  readonly settings: TlsSettings;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Renews the files with auto-TLS. */
  readonly generated?: SelfSignedFiles | undefined;
}

/** The TLS options of an outgoing connection. */
export interface DialTls extends ConnectionOptions {
  /** Receives the socket after its handshake, so that a later revocation can close it. */
  readonly onSecure?: (socket: TLSSocket) => void;
}

const POLL_MS = 1_000;
const DAY_MS = 86_400_000;
/** How long before a certificate expires the warnings start. */
const EXPIRY_WARNING_MS = 30 * DAY_MS;

export class Certificates {
  readonly settings: TlsSettings;
  readonly #deps: CertificatesDeps;
  readonly #revocations: Revocations;
  readonly #onChange = new Set<() => void>();
  /** The separate certificate for outgoing connections, which is reloaded by itself. */
  readonly #dialing: Certificates | undefined;
  #credentials: Credentials;
  /** Fingerprint (inode, size, times) of the certificate files at the last successful load. */
  #loadedFingerprint: string;
  #polledFingerprint: string;
  /** Fingerprint of the last files that failed to load, so that the error is logged only once. */
  #failedFingerprint = '';
  /** The last expiry warning, and when it was logged. */
  #lastWarning: { readonly text: string; readonly at: number } | undefined;
  #advertised: { readonly port: Port; readonly urls: readonly string[] } | undefined;
  #warnings: readonly string[] = [];
  #requiresHostCertificate = false;
  #timer: Timer | undefined;
  #isClosed = false;

  /** Loads the files and starts polling them. Throws CertificateError if they are unusable. */
  constructor(deps: CertificatesDeps) {
    this.#deps = deps;
    this.settings = deps.settings;
    this.#loadedFingerprint = this.#fingerprintSync();
    this.#polledFingerprint = this.#loadedFingerprint;
    this.#revocations = new Revocations(deps.settings, deps.logger);
    this.#revocations.load();
    this.#credentials = readCredentials(this.settings);
    const settings = dialSettings({ ...deps.settings, crlFile: '' });
    this.#dialing = settings && new Certificates({ ...deps, settings, generated: undefined });
    this.#dialing?.onChange(() => this.#checkAdvertised());
    this.#warnOfExpiry();
    this.#schedulePoll();
  }

  get current(): Credentials {
    return this.#credentials;
  }

  /** Whether an incoming certificate must name a host and allow server authentication. */
  get requiresHostCertificate(): boolean {
    return this.#requiresHostCertificate;
  }

  set requiresHostCertificate(isRequired: boolean) {
    this.#requiresHostCertificate = isRequired;
    this.#checkAdvertised();
  }

  /** Set if this member dials with a certificate that `requiresHostCertificate` rejects. */
  get ownHostError(): CertificateError | undefined {
    const { settings, current } = this.#dialing ?? this;
    const problem = this.#requiresHostCertificate ? ownHostProblem(current, this.settings) : undefined;
    return problem === undefined ? undefined : new CertificateError('certFile', settings.certFile, problem);
  }

  /** When this member's first certificate chain expires, in Unix milliseconds. Undefined without a certificate. */
  get endsAt(): number | undefined {
    const firstToExpire = this.#firstToExpire();
    const ends = [firstToExpire && expiryOf(firstToExpire), this.#dialing?.endsAt].flatMap((end) => end ?? []);
    return ends.length === 0 ? undefined : Math.min(...ends);
  }

  /** The reasons why new connections to the advertised URLs will reject the current certificate. */
  get warnings(): readonly string[] {
    return this.#warnings;
  }

  /** Sets the URLs that this certificate and each reloaded one must be valid for. */
  advertise(port: Port, urls: readonly string[]): void {
    this.#advertised = { port, urls };
    this.#checkAdvertised();
  }

  /** Registers a listener that is called after each reload of the files. */
  onChange(listener: () => void): void {
    this.#onChange.add(listener);
  }

  /**
   * Returns why an incoming connection is rejected after its TLS handshake, or undefined if it is accepted. A later
   * revocation of its certificate closes the connection.
   */
  refusalOf(socket: TLSSocket): string | undefined {
    if (!this.settings.requiresCallerCert) return undefined;
    // The revocation check comes first: `getPeerX509Certificate` removes the intermediate CAs from the socket's chain.
    const problem =
      this.#revocations.watch(socket) ?? callerProblem(socket, this.settings, this.requiresHostCertificate);
    return problem === undefined ? undefined : `the client certificate ${problem}`;
  }

  get dialOptions(): DialTls {
    const { settings, current } = this.#dialing ?? this;
    return {
      secureContext: current.context,
      rejectUnauthorized: !settings.isSelfSigned,
      checkServerIdentity: (host, presented) => {
        const problem =
          this.#revocations.problemOf(presented) ?? nameProblem(new X509Certificate(presented.raw), settings);
        return (
          identityProblem(host, presented) ?? (problem === undefined ? undefined : new CertificateRefusal(problem))
        );
      },
      onSecure: (socket) => void this.#revocations.watch(socket),
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#dialing?.close();
    this.#timer?.cancel();
    this.#onChange.clear();
  }

  /** A generated certificate that is still valid counts as renewed as soon as it has a successor. */
  #firstToExpire(): X509Certificate | undefined {
    const { certificate, generations, firstToExpire } = this.#credentials;
    const isRenewed = generations.length > 1 && dateProblem(certificate, this.#deps.clock.wallTime()) === undefined;
    return isRenewed ? generations.at(-1) : firstToExpire;
  }

  #schedulePoll(): void {
    this.#timer = this.#deps.clock.setTimer(() => void this.#poll(), POLL_MS);
  }

  async #poll(): Promise<void> {
    await this.#deps.generated?.renew(this.#credentials);
    const fingerprint = (await Promise.all(tlsFiles.map((file) => fileFingerprint(this.settings[file])))).join();
    if (this.#isClosed) return;
    // Reload only once the files are unchanged between two polls: they may still be being written.
    if (fingerprint !== this.#loadedFingerprint && fingerprint === this.#polledFingerprint) this.#reload();
    this.#polledFingerprint = fingerprint;
    this.#warnOfExpiry();
    this.#schedulePoll();
  }

  #fingerprintSync(): string {
    return tlsFiles.map((file) => fileFingerprintSync(this.settings[file])).join();
  }

  #reload(): void {
    const { logger } = this.#deps;
    const { certFile } = this.settings;
    const fingerprint = this.#fingerprintSync();
    // If the files changed again since they were polled, leave them to the next poll. That poll will see the change
    // anyway, so loading them now would load and log the same content twice.
    if (fingerprint !== this.#polledFingerprint) return;
    try {
      // The new revocation list applies even if the new certificate is rejected.
      this.#revocations.load();
      this.#credentials = this.#nextCredentials();
    } catch (error) {
      const reason = messageOf(error);
      if (fingerprint !== this.#failedFingerprint)
        logger.error('new certificate files cannot be used: the previous ones stay in use', { reason });
      this.#failedFingerprint = fingerprint;
      return;
    }
    this.#loadedFingerprint = fingerprint;
    this.#lastWarning = undefined;
    this.#warnings = [];
    logger.info('certificate files read again', { certFile, validTo: this.#credentials.certificate?.validTo });
    for (const listener of this.#onChange) listener();
    // This check comes last, because a listener may advertise other URLs for the new certificate.
    this.#checkAdvertised();
  }

  /** A mismatch only warns: the operator may be about to change the URL, or clients may verify another name. */
  #checkAdvertised(): void {
    if (this.#advertised === undefined) return;
    const { port, urls } = this.#advertised;
    const warnings = [...ownCertificateWarnings(this.#credentials, this.settings, port, urls)];
    const { ownHostError } = this;
    if (ownHostError !== undefined) warnings.push(ownHostError.message);
    for (const warning of warnings) if (!this.#warnings.includes(warning)) this.#deps.logger.warn(warning);
    this.#warnings = warnings;
  }

  /**
   * Reads the files. Throws CertificateError if they are unusable, or would replace a valid certificate with one that
   * has expired or is not valid yet.
   */
  #nextCredentials(): Credentials {
    const next = readCredentials(this.settings);
    const now = this.#deps.clock.wallTime();
    const problem = dateProblem(next.certificate, now);
    if (problem === undefined || dateProblem(this.#credentials.certificate, now) !== undefined) return next;
    throw new CertificateError('certFile', this.settings.certFile, problem);
  }

  /** Logs, once a day, that the certificate or one of its CAs expires soon, has expired or is not valid yet. */
  #warnOfExpiry(): void {
    const { clock, logger } = this.#deps;
    const { certificate } = this.#credentials;
    const firstToExpire = this.#firstToExpire();
    if (certificate === undefined || firstToExpire === undefined) return;
    const now = clock.wallTime();
    // If the member's own certificate is expired or not yet valid, report it rather than a CA: the operator can fix it.
    const named = dateProblem(certificate, now) === undefined ? firstToExpire : certificate;
    const problem = dateProblem(named, now);
    const leftMs = expiryOf(named) - now;
    if (problem === undefined && leftMs > EXPIRY_WARNING_MS) return;
    const state = problem === undefined ? 'expires soon' : leftMs > 0 ? 'is not valid yet' : 'has expired';
    const text = `${named === certificate ? 'the' : 'a CA of the'} certificate of this member ${state}`;
    if (this.#lastWarning?.text === text && clock.now() - this.#lastWarning.at < DAY_MS) return;
    this.#lastWarning = { text, at: clock.now() };
    const { subject, validFrom, validTo } = named;
    const facts = { certFile: this.settings.certFile, subject, validFrom, validTo };
    if (problem === undefined) logger.warn(text, facts);
    else logger.error(`${text}: TLS connections will be rejected`, facts);
  }
}

/** Returns a message if the certificate has expired or is not valid yet at `wallTime`. */
function dateProblem(certificate: X509Certificate | undefined, wallTime: number): string | undefined {
  if (certificate === undefined) return undefined;
  const { validFrom, validTo } = certificate;
  if (wallTime >= expiryOf(certificate)) return `has expired: it was valid until ${validTo}`;
  return wallTime < Date.parse(validFrom) ? `is not valid yet: it is valid from ${validFrom}` : undefined;
}

/** Returns a fingerprint that changes when the file is replaced or modified. Never throws. */
function fileFingerprintSync(path: string): string {
  if (path === '') return '';
  try {
    return textOf(statSync(path, { bigint: true }));
  } catch (error) {
    return messageOf(error);
  }
}

async function fileFingerprint(path: string): Promise<string> {
  if (path === '') return '';
  try {
    return textOf(await stat(path, { bigint: true }));
  } catch (error) {
    return messageOf(error);
  }
}

function textOf({ ino, size, mtimeNs, ctimeNs }: BigIntStats): string {
  return [ino, size, mtimeNs, ctimeNs].join(':');
}

/** Sets the certificates of `server` now, and again whenever the files change. */
export function useCertificates(server: Server, certificates: Certificates): void {
  const update = (): void => {
    const { options } = certificates.current;
    server.setSecureContext(options);
    // tls.Server drops `allowPartialTrustChain` when it creates its context, and has no public way to reach that context.
    const { _sharedCreds: created } = server as Server & { readonly _sharedCreds: SecureContext };
    if (options.allowPartialTrustChain !== true) return;
    (created.context as { setAllowPartialTrustChain(): void }).setAllowPartialTrustChain();
  };
  update();
  certificates.onChange(update);
}
