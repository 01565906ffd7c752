/**
 * The founding members may all have lost their data, while those that joined them later have not. Such a member answers only once it has
 * loaded its state, so one that is there is waited for.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { descriptionAt } from './cluster-info.js';
import type { EndpointUrl } from '../lib/endpoint-url.js';
import type { Description } from '../storage/codec/description.js';
import type { Certificates } from '../tls/certificates.js';

/** A pod may never start, and a name may lead to somebody else. */
const SILENT_MAX_MS = 60_000;

export interface LaterAnswers {
  readonly heard: readonly Description[];
  /** Why those that are there do not answer yet. */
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

  async ask(): Promise<LaterAnswers> {
    const heard: Description[] = [];
    const reasons: string[] = [];
    const ask = async ({ url, host }: EndpointUrl): Promise<void> => {
      const answer = await descriptionAt([url], this.#certificates);
      if (typeof answer === 'object') heard.push(answer);
      else if (await isThere(host)) reasons.push(`${url}: ${answer}`);
    };
    await Promise.all(this.#urls.map(ask));
    if (reasons.length === 0) return { heard, reasons };
    this.#silentSince ??= performance.now();
    return { heard, reasons: performance.now() - this.#silentSince < SILENT_MAX_MS ? reasons : [] };
  }
}

/** A pod has its name as long as it exists. An address says nothing. */
async function isThere(host: string): Promise<boolean> {
  if (isIP(host) !== 0) return false;
  return lookup(host).then(
    () => true,
    (error: unknown) => !(error instanceof Error && 'code' in error && error.code === 'ENOTFOUND'),
  );
}
