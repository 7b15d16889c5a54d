export type Links = readonly (readonly [from: number, to: number])[];

/** From the node to all others, and back. */
export function linksOf(node: number, nodes: number): Links {
  const others = Array.from({ length: nodes }, (_, other) => other).filter((other) => other !== node);
  return others.flatMap((other) => [[node, other] as const, [other, node] as const]);
}
