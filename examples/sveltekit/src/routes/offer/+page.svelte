<script>
const { data } = $props();
</script>

<h1>Today's price: {data.price}</h1>
