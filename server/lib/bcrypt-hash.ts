/** The bcrypt hashes that a member can verify. They come from etcd backups and from `hashedPassword`. */

/** The lowest cost that bcrypt defines. */
export const BCRYPT_COST_MIN = 4;
/** The highest accepted bcrypt cost, at which a login takes seconds of CPU time. Each step doubles it; etcd uses 10. */
export const BCRYPT_COST_MAX = 16;

export function isBcrypt(hash: string): boolean {
  const cost = Number(/^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/.exec(hash)?.[1]);
  return cost >= BCRYPT_COST_MIN && cost <= BCRYPT_COST_MAX;
}
