<script>
import { enhance } from "$app/forms";

const { form } = $props();
</script>

<h1>Shop</h1>
<ul>
  {#each { length: 12 }, index}
    <li><a href="/products/{index + 1}">Product {index + 1}</a></li>
  {/each}
</ul>
<form method="POST" {@attach enhance()}>
  <label>Message <input name="message" value={form?.draft} required></label>
  <button type="submit">Send</button>
</form>
<p role="status">{form?.status}</p>
