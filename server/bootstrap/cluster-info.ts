/** What members say of their cluster, and hear from others, before they are members. */
import type { Hello } from '@quorate/proto/quorate/internal/peer.js';
import { systemClock } from '../lib/clock.js';
import type { EndpointUrl } from '../lib/endpoint-url.js';
import type { Logger } from '../lib/logger.js';
import { askDescription, DescriptionDoor } from '../rpc/peer/describe.js';
import { decodeDescription, type Description, encodeDescription } from '../storage/codec/description.js';
import type { Certificates } from '../tls/certificates.js';

/**
 * Describes the cluster to whoever asks there, while `work` goes on. `called`: a member wants to speak to this one. Rejects with
 * ListenError when an address is taken.
 */
export async function whileDescribing<T>(
  endpoints: readonly EndpointUrl[],
  { certificates, logger }: { readonly certificates: Certificates | undefined; readonly logger: Logger },
  describe: () => Description,
  work: () => Promise<T>,
  called?: (hello: Hello) => void,
): Promise<T> {
  const parts = { certificates, logger, clock: systemClock };
  const door = new DescriptionDoor(() => encodeDescription(describe()), parts, called);
  await door.listen(endpoints);
  try {
    return await work();
  } finally {
    door.close();
  }
}

/** Of the first address that answers; a text says why there is no answer. */
export async function descriptionAt(
  peerUrls: readonly string[],
  certificates: Certificates | undefined,
): Promise<Description | string> {
  let reason = 'has no address';
  for (const url of peerUrls) {
    try {
      return decodeDescription(await askDescription({ url, certificates }));
    } catch (error) {
      reason = error instanceof Error ? error.message : String(error);
    }
  }
  return reason;
}
