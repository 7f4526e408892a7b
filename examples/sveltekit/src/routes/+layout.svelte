<script>
import "./style.css";

const { children } = $props();
</script>

<nav>
  <a href="/">Shop</a>
  <a href="/offer" data-sveltekit-preload-data="tap">Offer</a>
  <a href="/catalog">Catalog</a>
  <a href="/usage">Usage</a>
  <a href="/api/price" data-sveltekit-reload>API</a>
</nav>
{@render children()}
