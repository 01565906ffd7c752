/** Returns a randomly seeded generator, so that members of one cluster pick different election timeouts. */
import { seededRandom, type Random } from './random.ts';

export function systemRandom(): Random {
  return seededRandom(Math.floor(Math.random() * 0x1_0000_0000));
}
