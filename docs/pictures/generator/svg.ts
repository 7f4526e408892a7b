// The colours of all generated pictures, for light and dark pages, and the escaping of their text.

export const LIGHT = {
  ground: "#ffffff",
  edge: "#d0d7de",
  text: "#1f2328",
  muted: "#59636e",
  allowed: "#2266b3",
  denied: "#c2410c",
  window: "#eef2f6",
};
export const DARK: typeof LIGHT = {
  ground: "#0d1117",
  edge: "#3d444d",
  text: "#f0f6fc",
  muted: "#9198a1",
  allowed: "#58a6ff",
  denied: "#f0883e",
  window: "#1a212a",
};

export function escaped(content: string): string {
  return content.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}
