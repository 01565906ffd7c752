/** A fake database for the testing guide. It ignores a write whose fencing token is below the highest that it has seen. */
export class StockDatabase {
  stock = 0;
  /** The number of accepted writes. */
  writes = 0;
  #highestToken = 0;

  async read(token = 0): Promise<number> {
    this.#highestToken = Math.max(this.#highestToken, token);
    return this.stock;
  }

  async write(stock: number, token = 0): Promise<void> {
    if (token < this.#highestToken) return;
    this.#highestToken = token;
    this.stock = stock;
    this.writes += 1;
  }
}
