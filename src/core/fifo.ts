/** A first-in, first-out queue. An array's `shift` copies all entries once there are some ten thousand. */
export class Fifo<Item> {
  private added: Item[] = [];
  /** The oldest items, in reverse order. */
  private leaving: Item[] = [];

  get size(): number {
    return this.added.length + this.leaving.length;
  }

  get first(): Item | undefined {
    return this.leaving.at(-1) ?? this.added[0];
  }

  push(item: Item): void {
    this.added.push(item);
  }

  shift(): Item | undefined {
    if (this.leaving.length === 0) [this.leaving, this.added] = [this.added.reverse(), this.leaving];
    return this.leaving.pop();
  }

  /** Removes up to `count` of the oldest items. */
  shiftMany(count: number): Item[] {
    const items: Item[] = [];
    while (items.length < count && this.size > 0) items.push(this.shift() as Item);
    return items;
  }

  /** Removes the newest item instead. */
  pop(): Item | undefined {
    if (this.added.length === 0) [this.added, this.leaving] = [this.leaving.reverse(), this.added];
    return this.added.pop();
  }

  /** Removes and returns the items that match. They are tested in order. */
  extract(matches: (item: Item) => boolean): Item[] {
    const all = this.leaving.reverse().concat(this.added);
    const extracted: Item[] = [];
    [this.leaving, this.added] = [[], []];
    for (const item of all) (matches(item) ? extracted : this.added).push(item);
    return extracted;
  }
}
