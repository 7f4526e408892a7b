import Link from "next/link";
import "./style.css";

export const metadata = { title: "Shop" };

export default function Layout({ children }) {
  return (
    <html lang="en">
      <body>
        <nav>
          <Link href="/">Shop</Link>
          <Link href="/usage">Usage</Link>
          <a href="/api/price">API</a>
        </nav>
        {children}
      </body>
    </html>
  );
}
