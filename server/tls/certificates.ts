/**
 * The certificates of one port, as they are now. Looks at the files all the time, and takes new ones for the handshakes that follow: no
 * connection ends for that. Files that do not fit together are left alone until they do.
 */
import { type BigIntStats, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import { X509Certificate } from 'node:crypto';
import type { Clock, Timer } from '../lib/clock.js';
import type { Logger } from '../lib/logger.js';
import { callerProblem, CertificateRefusal, nameProblem, revocationProblem } from './certificate-problems.js';
import { CertificateError, type Credentials, endOf, readCredentials, tlsFiles } from './credentials.js';
import { identityProblem } from './server-identity.js';
import type { TlsSettings } from './tls-settings.js';

export interface CertificatesParts {
  readonly settings: TlsSettings;
  readonly clock: Clock;
  readonly logger: Logger;
}

const LOOK_MS = 1_000;
const DAY_MS = 86_400_000;
/** Before its end a certificate is warned of. */
const NOTICE_MS = 30 * DAY_MS;

export class Certificates {
  readonly settings: TlsSettings;
  readonly #parts: CertificatesParts;
  readonly #onChange = new Set<() => void>();
  #credentials: Credentials;
  /** What the files looked like when they were read last, and at the last look. */
  #readMarks: string;
  #seenMarks: string;
  /** When they could not be used, which is told once. */
  #badMarks = '';
  /** What was said last about its end. */
  #reminder: { readonly text: string; readonly at: number } | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  /** Throws CertificateError. */
  constructor(parts: CertificatesParts) {
    this.#parts = parts;
    this.settings = parts.settings;
    this.#readMarks = this.#marksNow();
    this.#seenMarks = this.#readMarks;
    this.#credentials = this.#read();
    this.#remind();
    this.#lookLater();
  }

  get current(): Credentials {
    return this.#credentials;
  }

  /** When others begin to refuse this member, in milliseconds since 1970. Undefined: it shows no certificate. */
  get endsAt(): number | undefined {
    const { firstToEnd } = this.#credentials;
    return firstToEnd && endOf(firstToEnd);
  }

  /** `listener` is called whenever `current` is another one. */
  onChange(listener: () => void): void {
    this.#onChange.add(listener);
  }

  /** Why whoever has shaken hands is not let in. */
  refusalOf(socket: TLSSocket): string | undefined {
    if (!this.settings.requiresCallerCert) return undefined;
    const problem = callerProblem(socket, this.settings, this.#credentials.revoked);
    return problem === undefined ? undefined : `the client certificate ${problem}`;
  }

  /** With which this member calls others. */
  get dialOptions(): ConnectionOptions {
    const { settings } = this;
    const { context, revoked } = this.#credentials;
    return {
      secureContext: context,
      rejectUnauthorized: !settings.isSelfSigned,
      checkServerIdentity(host, shown) {
        const problem =
          revocationProblem(() => shown, revoked) ?? nameProblem(new X509Certificate(shown.raw), settings);
        return identityProblem(host, shown) ?? (problem === undefined ? undefined : new CertificateRefusal(problem));
      },
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#onChange.clear();
  }

  #read(): Credentials {
    const credentials = readCredentials(this.settings);
    const { caWarning } = credentials;
    if (caWarning !== undefined) this.#parts.logger.warn(caWarning, { trustedCaFile: this.settings.trustedCaFile });
    return credentials;
  }

  #lookLater(): void {
    this.#timer = this.#parts.clock.setTimer(() => void this.#look(), LOOK_MS);
  }

  async #look(): Promise<void> {
    const marks = (await Promise.all(tlsFiles.map((file) => markOf(this.settings[file])))).join();
    if (this.#isClosed) return;
    // Whoever is still writing them has not finished yet.
    if (marks !== this.#readMarks && marks === this.#seenMarks) this.#readAgain();
    this.#seenMarks = marks;
    this.#remind();
    this.#lookLater();
  }

  #marksNow(): string {
    return tlsFiles.map((file) => markNow(this.settings[file])).join();
  }

  #readAgain(): void {
    const { logger } = this.#parts;
    const { certFile } = this.settings;
    const marks = this.#marksNow();
    // Somebody has gone on writing since the look: what is read now would be told twice.
    if (marks !== this.#seenMarks) return;
    try {
      this.#credentials = this.#nextCredentials();
    } catch (error) {
      const reason = reasonOf(error);
      if (marks !== this.#badMarks)
        logger.error('new certificate files cannot be used: the former ones stay in use', { reason });
      this.#badMarks = marks;
      return;
    }
    this.#readMarks = marks;
    this.#reminder = undefined;
    logger.info('certificate files read again', { certFile, validTo: this.#credentials.certificate?.validTo });
    for (const listener of this.#onChange) listener();
  }

  /** Throws CertificateError, also for a certificate that nobody accepts now while the former one is good. */
  #nextCredentials(): Credentials {
    const next = this.#read();
    const now = this.#parts.clock.wallTime();
    const problem = dateProblem(next.certificate, now);
    if (problem === undefined || dateProblem(this.#credentials.certificate, now) !== undefined) return next;
    // Whoever was revoked stays outside all the same.
    this.#credentials = { ...this.#credentials, revoked: next.revoked };
    throw new CertificateError('certFile', this.settings.certFile, problem);
  }

  /** Once a day. */
  #remind(): void {
    const { clock, logger } = this.#parts;
    const { certificate, firstToEnd } = this.#credentials;
    if (certificate === undefined || firstToEnd === undefined) return;
    const now = clock.wallTime();
    // Whatever it is, the certificate itself is what its owner can do something about.
    const named = dateProblem(certificate, now) === undefined ? firstToEnd : certificate;
    const [problem, leftMs] = [dateProblem(named, now), endOf(named) - now];
    if (problem === undefined && leftMs > NOTICE_MS) return;
    const state = problem === undefined ? 'ends soon' : leftMs > 0 ? 'is not valid yet' : 'has ended';
    const text = `${named === certificate ? 'the' : 'an authority of the'} certificate of this member ${state}`;
    if (this.#reminder?.text === text && clock.now() - this.#reminder.at < DAY_MS) return;
    this.#reminder = { text, at: clock.now() };
    const { subject, validFrom, validTo } = named;
    const facts = { certFile: this.settings.certFile, subject, validFrom, validTo };
    if (problem === undefined) logger.warn(text, facts);
    else logger.error(`${text}: others refuse to talk to it`, facts);
  }
}

/** Why nobody accepts it at that time. */
function dateProblem(certificate: X509Certificate | undefined, wallTime: number): string | undefined {
  if (certificate === undefined) return undefined;
  const { validFrom, validTo } = certificate;
  if (wallTime >= endOf(certificate)) return `has expired: it was valid to ${validTo}`;
  return wallTime < Date.parse(validFrom) ? `is not valid yet: it begins ${validFrom}` : undefined;
}

/** Another file, or other content, has another mark. Not to be waited for at a start: what is wrong then is told by who reads the file. */
function markNow(path: string): string {
  if (path === '') return '';
  try {
    return textOf(statSync(path, { bigint: true }));
  } catch (error) {
    return reasonOf(error);
  }
}

async function markOf(path: string): Promise<string> {
  if (path === '') return '';
  try {
    return textOf(await stat(path, { bigint: true }));
  } catch (error) {
    return reasonOf(error);
  }
}

function textOf({ ino, size, mtimeNs, ctimeNs }: BigIntStats): string {
  return [ino, size, mtimeNs, ctimeNs].join(':');
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
