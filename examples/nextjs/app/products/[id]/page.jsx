export default async function Product({ params }) {
  return <h1>About product {(await params).id}</h1>;
}
