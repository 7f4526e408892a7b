import { error } from "@sveltejs/kit";

export async function load({ fetch }) {
  const response = await fetch("/api/price");
  if (!response.ok) error(response.status, "The price is not available. Try again later.");
  return response.json();
}
