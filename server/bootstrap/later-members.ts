/**
 * Before the initial members bootstrap a new cluster, checks for members that were added to a previous cluster after
 * its bootstrap. They may still have its data when all initial members have lost theirs. Such a member responds only
 * after loading its state, so startup waits for each one whose host name exists in DNS.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { systemErrorCode } from '../storage/files.js';
import { fetchDescriptionFrom } from './cluster-info.js';
import type { EndpointUrl } from '../lib/endpoint-url.js';
import type { Description } from '../storage/codec/description.js';
import type { Certificates } from '../tls/certificates.js';

/**
 * How long bootstrap waits for a possible former member whose host name resolves but does not respond. The wait is
 * limited because its pod may never start, or the host may not be a member at all.
 */
const SILENT_MAX_MS = 60_000;

export interface LaterResponses {
  readonly descriptions: readonly Description[];
  /** One error message for each host that exists but has not responded yet. */
  readonly reasons: readonly string[];
}

export class LaterMembers {
  readonly #urls: readonly EndpointUrl[];
  readonly #certificates: Certificates | undefined;
  #silentSince: number | undefined;

  constructor(urls: readonly EndpointUrl[], certificates: Certificates | undefined) {
    this.#urls = urls;
    this.#certificates = certificates;
  }

  async poll(): Promise<LaterResponses> {
    const descriptions: Description[] = [];
    const reasons: string[] = [];
    const poll = async ({ url, host }: EndpointUrl): Promise<void> => {
      const answer = await fetchDescriptionFrom([url], this.#certificates);
      if (typeof answer === 'object') descriptions.push(answer);
      else if (await hostExists(host)) reasons.push(`${url}: ${answer}`);
    };
    await Promise.all(this.#urls.map(poll));
    if (reasons.length === 0) return { descriptions, reasons };
    this.#silentSince ??= performance.now();
    return { descriptions, reasons: performance.now() - this.#silentSince < SILENT_MAX_MS ? reasons : [] };
  }
}

/** Returns false for an IP address, and for a name that DNS does not know, such as that of an absent pod. */
async function hostExists(host: string): Promise<boolean> {
  if (isIP(host) !== 0) return false;
  return lookup(host).then(
    () => true,
    (error: unknown) => systemErrorCode(error) !== 'ENOTFOUND',
  );
}
