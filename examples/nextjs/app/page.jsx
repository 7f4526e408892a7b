import Link from "next/link";
import { MessageForm } from "./message-form.jsx";

const ids = Array.from({ length: 12 }, (_, index) => index + 1);

export default function Shop() {
  return (
    <main>
      <h1>Shop</h1>
      <ul>
        {ids.map((id) => (
          <li key={id}>
            <Link href={`/products/${id}`}>Product {id}</Link>
          </li>
        ))}
      </ul>
      <MessageForm />
    </main>
  );
}
